#include "core/protect/protection.h"

#include "core/base/text_sink.h"

namespace fence {

namespace reasons {
const Reason not_asserted = {
    Code::not_asserted, "cannot write to table \"%f\" because this transaction has not asserted %k",
    "call fence_assert(namespace, key, epoch, writer) or fence_lock(namespace, key) earlier in the "
    "same transaction, after BEGIN%u"};
const Reason delegation_not_asserted = {
    Code::not_asserted,
    "cannot write to table \"%f\" because this transaction has not asserted a delegation for %k",
    "call delegation_assert(scope, key, holder, token) earlier in the same transaction, with the "
    "table's namespace as scope%u"};
const Reason not_replicated = {
    Code::not_asserted,
    "cannot apply a logically replicated row to table \"%f\" because %k is not asserted",
    "call fence_protect for the table with subscriber => 'apply' if the publisher already checks "
    "its writers"};
const Reason no_truncate = {Code::not_asserted, "cannot truncate protected table \"%f\"",
                            "call fence_override first, or assert the keys and use DELETE"};
const Reason bad_row_key = {Code::out_of_range, "key of the row %f",
                            "give every row of a protected table a key of 1 to 1024 bytes"};
const Reason assert_outside = {Code::configuration,
                               "assertions can only be made inside a transaction block",
                               "run BEGIN before the assertion, and COMMIT after the writes"};
const Reason relation_not_utf8 = {Code::out_of_range, "table name is not valid UTF-8",
                                  "pass the name of a table"};
const Reason bad_relation = {Code::out_of_range, "table name is NULL", "pass the name of a table"};
const Reason bad_constant_key = {Code::out_of_range, "constant key %f",
                                 "pass UTF-8 text of 1 to 1024 bytes without NUL"};
const Reason no_key = {Code::out_of_range, "either key_columns or a constant key is required",
                       "pass the columns that hold each row's key, or one key for the whole table"};
const Reason two_keys = {
    Code::out_of_range, "cannot use both key_columns and a constant key",
    "pass key_columns for a key per row, or key for one key for the whole table"};
const Reason bad_authority = {Code::out_of_range, "unrecognized value for argument \"by\"",
                              "pass 'epoch', 'shard', 'delegation' or 'any'"};
const Reason no_space_of_table = {
    Code::configuration,
    "table \"%f\" cannot be protected by shard because %N is not bound to a shard space",
    "call fence_namespace_set with a shard_space, or protect the table by epoch"};
const Reason bad_subscriber = {Code::out_of_range, "unrecognized value for subscriber",
                               "pass 'refuse' or 'apply'"};
const Reason cannot_protect = {
    Code::configuration, "cannot protect this table: %f",
    "change the table or the arguments to meet the requirements in docs/reference/protect.md"};
const Reason not_protected = {Code::configuration, "table \"%f\" is not protected",
                              "query fence_protected for the protected tables"};
const Reason not_registered = {Code::configuration,
                               "table \"%f\" has Fence triggers but is not registered as protected",
                               "call fence_install() if this database is a schema-only copy; "
                               "otherwise call fence_protect for the table or drop the triggers"};
const Reason lost_key = {Code::configuration,
                         "%f, so the keys of the table's rows cannot be determined",
                         "if the column was renamed, call fence_protect again with the new name "
                         "(fence_doctor prints the call)"};
}  // namespace reasons

namespace {

constexpr const char* authority_names[] = {"epoch", "shard", "delegation", "any"};
constexpr const char* subscriber_names[] = {"refuse", "apply"};

}  // namespace

const char* authority_name(Authority authority) noexcept {
  return authority_names[static_cast<size_t>(authority)];
}

const char* subscriber_name(Subscriber subscriber) noexcept {
  return subscriber_names[static_cast<size_t>(subscriber)];
}

bool parse_authority(std::string_view name, Authority* authority) noexcept {
  for (const Authority one :
       {Authority::epoch, Authority::shard, Authority::delegation, Authority::any}) {
    if (name == authority_name(one)) {
      *authority = one;
      return true;
    }
  }
  return false;
}

bool parse_subscriber(std::string_view name, Subscriber* subscriber) noexcept {
  for (const Subscriber one : {Subscriber::refuse, Subscriber::apply}) {
    if (name == subscriber_name(one)) {
      *subscriber = one;
      return true;
    }
  }
  return false;
}

const Reason* judge_key_choice(bool constant_given, int columns) noexcept {
  if (constant_given && columns > 0) {
    return &reasons::two_keys;
  }
  return constant_given || columns > 0 ? nullptr : &reasons::no_key;
}

void CompositeKey::put(char c) noexcept {
  if (size_ == sizeof text_) {
    fits_ = false;
    return;
  }
  text_[size_++] = c;
}

void CompositeKey::add(std::string_view text) noexcept {
  if (begun_) {
    put('/');
  }
  begun_ = true;
  for (const char c : text) {
    if (c == '/' || c == '\\') {
      put('\\');
    }
    put(c);
  }
}

void CompositeKey::add_integer(int64_t number) noexcept {
  char digits[sizeof "-9223372036854775808"];
  TextSink sink(digits, sizeof digits);
  sink.put_number(number);
  add({digits, sink.size()});
}

void CompositeKey::add_boolean(bool value) noexcept { add(value ? "true" : "false"); }

NameFault CompositeKey::fault() const noexcept {
  if (!fits_) return NameFault::key_too_long;
  return size_ == 0 ? NameFault::empty : NameFault::none;
}

}  // namespace fence
