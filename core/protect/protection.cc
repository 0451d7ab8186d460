#include "core/protect/protection.h"

#include "core/base/text_sink.h"

namespace fence {

namespace reasons {
const Reason not_asserted = {Code::not_asserted,
                             "the transaction has not asserted the key of this row of %f",
                             "call fence_assert(namespace, key, epoch, writer) in the same "
                             "transaction, before the statement "
                             "that writes; a row that moves to another key needs both keys%u"};
const Reason delegation_not_asserted = {
    Code::not_asserted,
    "the transaction has not asserted a delegation of the key of this row of %f",
    "call delegation_assert(scope, key, holder, token) in the same transaction, with the table's "
    "namespace as scope, before the statement that writes%u"};
const Reason not_replicated = {
    Code::not_asserted,
    "the transaction has not asserted the key of this row of %f, which arrived "
    "by logical replication",
    "if its writers are checked where it comes from, call fence_protect for the table with "
    "subscriber => 'apply'"};
const Reason no_truncate = {Code::not_asserted,
                            "%f is protected, and TRUNCATE does not say whose rows it removes",
                            "DELETE the rows whose keys the transaction has asserted"};
const Reason bad_row_key = {
    Code::out_of_range, "the key of the row %f",
    "a row of a protected table needs a key of 1 to 1024 bytes, which somebody can own"};
const Reason assert_outside = {
    Code::configuration, "an assertion holds for one transaction, and none is open",
    "BEGIN first, also where a function asserts and writes: then assert, write, COMMIT"};
const Reason bad_keys = {
    Code::out_of_range, "element %n of the keys is not a key",
    "pass an array of texts of 1 to 1024 bytes; fence_assert_keys also takes integers"};
const Reason relation_not_utf8 = {Code::out_of_range, "the name of the table is not valid UTF-8",
                                  "pass the name of a table"};
const Reason bad_relation = {Code::out_of_range, "the table is NULL", "pass the name of a table"};
const Reason bad_key_columns = {Code::out_of_range,
                                "key_columns is not a JSON array of different column names",
                                "pass for example [\"id\"], or [] with a constant key"};
const Reason bad_constant_key = {Code::out_of_range, "the constant key %f",
                                 "a key is text of 1 to 1024 bytes of UTF-8 without NUL"};
const Reason no_key = {
    Code::out_of_range, "neither key columns nor a constant key is given",
    "name the columns that hold each row's key, or one key that the whole table belongs to"};
const Reason two_keys = {Code::out_of_range, "both key columns and a constant key are given",
                         "leave one of them out: each row has its own key, or all have one"};
const Reason bad_authority = {Code::out_of_range, "there is no such authority",
                              "tables are protected by epoch, shard, delegation or any"};
const Reason no_space_of_table = {
    Code::configuration, "the namespace is bound to no shard space, so no shard owns a row of %f",
    "bind it by fence_namespace_set with a shard_space, or protect the table by epoch"};
const Reason bad_subscriber = {Code::out_of_range, "there is no such policy for subscribers",
                               "pass refuse or apply"};
const Reason cannot_protect = {
    Code::configuration, "cannot protect this table: %f",
    "change that, or protect another table; the reference lists what can be protected"};
const Reason not_protected = {Code::configuration, "%f is not protected",
                              "fence_protected lists the tables that are"};
const Reason not_registered = {
    Code::configuration, "%f has a trigger of Fence's and is not protected",
    "in a schema-only copy, call fence_install(); otherwise call fence_protect for it, or drop "
    "Fence's triggers"};
const Reason lost_key = {Code::configuration, "%f, so nobody can tell whose its rows are",
                         "after a rename, call fence_protect again with the new column name; "
                         "fence_doctor prints that call"};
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
