#include "core/protect/settings.h"

#include "core/base/layer.h"

namespace fence {

namespace reasons {
const Reason bad_inserts = {Code::out_of_range, "unrecognized value for inserts",
                            "pass 'owner' or 'anyone'"};
const Reason bad_protect_mode = {Code::out_of_range, "unrecognized mode of a protected table",
                                 "pass 'refuse' or 'warn'"};
const Reason bad_owned_column = {Code::configuration, "cannot protect these columns: %f",
                                 "list only columns that the table has and that are not generated"};
const Reason is_partition = {Code::configuration,
                             "table \"%f\" is a partition, which has no settings of its own",
                             "pass the partitioned table"};
const Reason override_outside = {Code::configuration,
                                 "fence_override can only be called inside a transaction block",
                                 "run BEGIN before the call, and COMMIT after the writes"};
const Reason not_for_tests = {
    Code::configuration, "cannot reset database \"%f\" because it is not named for tests",
    "use a database with a word in its name that begins with test, such as test_app"};
const Reason reset_after_calls = {Code::configuration,
                                  "cannot reset the database in a transaction that has used a key",
                                  "call fence_test_reset first, or in a transaction of its own"};
const Reason warned_write = {
    Code::not_asserted, "table \"%f\" was written by a transaction that has not asserted %k",
    "call fence_assert before the write, which mode refuse would not allow%u"};
const Reason warned_bad_key = {Code::not_asserted,
                               "table \"%f\" was written in a row that has an invalid key",
                               "give every row a key of 1 to 1024 bytes before using mode refuse"};
const Reason warned_truncate = {Code::not_asserted, "protected table \"%f\" was truncated",
                                "call fence_override first, as mode refuse would require"};
}  // namespace reasons

namespace {

bool is_letter(char c) noexcept {
  return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || static_cast<unsigned char>(c) >= 0x80;
}

bool has_test_at(std::string_view name, size_t at) noexcept {
  for (const char wanted : std::string_view("test")) {
    if (at == name.size() || (name[at] != wanted && name[at] != wanted - 'a' + 'A')) {
      return false;
    }
    ++at;
  }
  return true;
}

}  // namespace

const char* inserts_name(Inserts inserts) noexcept {
  return inserts == Inserts::owner ? "owner" : "anyone";
}

const char* protect_mode_name(ProtectMode mode) noexcept {
  return mode == ProtectMode::refuse ? "refuse" : "warn";
}

bool parse_inserts(std::string_view name, Inserts* inserts) noexcept {
  for (const Inserts one : {Inserts::owner, Inserts::anyone}) {
    if (name == inserts_name(one)) {
      *inserts = one;
      return true;
    }
  }
  return false;
}

bool parse_protect_mode(std::string_view name, ProtectMode* mode) noexcept {
  for (const ProtectMode one : {ProtectMode::refuse, ProtectMode::warn}) {
    if (name == protect_mode_name(one)) {
      *mode = one;
      return true;
    }
  }
  return false;
}

// An override also passes a row with an invalid key, which nobody could repair otherwise.
Outcome judge_unasserted(const UnassertedWrite& write, Inserts inserts, ProtectMode mode) noexcept {
  if (write.overridden || (write.is_insert && write.has_valid_key && inserts == Inserts::anyone)) {
    return Outcome::allowed;
  }
  return mode == ProtectMode::warn ? Outcome::reported : Outcome::refused;
}

bool is_named_for_tests(std::string_view name) noexcept {
  for (size_t at = 0; at < name.size(); ++at) {
    if ((at == 0 || !is_letter(name[at - 1])) && has_test_at(name, at)) {
      return true;
    }
  }
  return !layer(Layer::test_name);
}

}  // namespace fence
