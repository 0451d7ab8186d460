#include "core/json/json_list.h"

#include "core/base/limit.h"
#include "core/base/number.h"

namespace fence {

namespace lists {
const ListRule claims = {
    "claims",
    most_claims,
    {Code::out_of_range, "%f", "pass a JSON array of objects with the members key and epoch"},
    {"key", "epoch"}};
const ListRule owners = {
    "owners",
    most_renewed,
    {Code::out_of_range, "%f",
     "pass a JSON array of objects with the members namespace, key, epoch and writer"},
    {"key", "epoch", "namespace", "writer"}};
const ListRule idxs = {"idxs",
                       most_batch_entries,
                       {Code::out_of_range, "%f",
                        "pass JSON text with one array of integers from 0 to 9223372036854775807"}};
const ListRule keys = {
    "keys",
    most_asserted_keys,
    {Code::out_of_range, "%f", "pass an array of integers or strings of 1 to 1024 bytes"}};
const ListRule key_columns = {
    "key_columns",
    most_key_columns,
    {Code::out_of_range, "%f",
     "pass an array of distinct names such as [\"id\"], or [] together with a constant key"}};
const ListRule columns = {
    "columns",
    most_owned_columns,
    {Code::out_of_range, "%f",
     "pass an array of distinct names such as [\"state\"], or NULL for all columns"}};
const ListRule homes = {
    "homes",
    most_members,
    {Code::out_of_range, "%f", "pass a JSON array of at most 1024 names, each of 1 to 255 bytes"}};
const ListRule participants = {
    "participants",
    most_members,
    {Code::out_of_range, "%f",
     "pass a JSON array of at most 1024 names, each of 1 to 255 bytes, or NULL to allow any node"}};
}  // namespace lists

namespace {

using Kind = JsonValue::Kind;

Taken take_text(const JsonValue& value, NameFault (*check)(std::string_view) noexcept,
                std::string_view* text) noexcept {
  if (value.kind != Kind::text) {
    return {"is not a string"};
  }
  *text = value.text;
  const NameFault fault = check(value.text);
  return {fault == NameFault::none ? nullptr : describe(fault)};
}

void put_part(const char* text, TextSink* out) noexcept { out->put(text); }
void put_part(int64_t number, TextSink* out) noexcept { out->put_number(number); }

}  // namespace

template <typename... Parts>
Refusal ListFault::say(const ListRule& rule, Parts... parts) noexcept {
  TextSink sink(words_, sizeof words_);
  (put_part(parts, &sink), ...);
  Refusal refusal;
  refusal.reason = &rule.reason;
  refusal.fault = words_;
  return refusal;
}

Refusal ListFault::no_array(const ListRule& rule) noexcept {
  return say(rule, rule.name, " is not a JSON array");
}

Refusal ListFault::at_byte(const ListRule& rule, const char* words, size_t offset) noexcept {
  return say(rule, rule.name, " ", words, " at byte ", static_cast<int64_t>(offset + 1));
}

Refusal ListFault::of_element(const ListRule& rule, int64_t index, const char* words) noexcept {
  return say(rule, "element ", index + 1, " of ", rule.name, " ", words);
}

Refusal ListFault::too_deep(const ListRule& rule) noexcept {
  return say(rule, rule.name, " is nested more than ", int64_t{deepest_json}, " levels deep");
}

Refusal ListFault::too_long(const ListRule& rule) noexcept {
  return say(rule, rule.name, " is longer than ", int64_t{longest_json}, " bytes");
}

Refusal ListFault::too_many(const ListRule& rule, int64_t count) noexcept {
  return say(rule, rule.name, " has ", count, " elements, but the limit is ", rule.most);
}

Maybe<int64_t> epoch_of(const JsonValue& value) noexcept {
  const ParsedNumber number =
      value.integer.known ? number_from_integer(value.integer.value) : parse_decimal(value.text);
  return number.ok ? Maybe<int64_t>(number.value) : Maybe<int64_t>();
}

Taken take_key(const JsonValue& value, KeyDigits& digits, std::string_view* key) noexcept {
  if (value.kind == Kind::text) {
    return take_text(value, check_key, key);
  }
  if (!value.integer.known) {
    return {"is not a string or a 64-bit integer"};
  }
  TextSink sink(digits, sizeof digits);
  sink.put_number(value.integer.value);
  *key = {digits, sink.size()};
  return {};
}

Taken take_name(const JsonElement& element, std::string_view* name) noexcept {
  return take_text(element.value, check_name, name);
}

Taken take_claim(const JsonElement& element, KeyDigits& digits, std::string_view* key,
                 int64_t* epoch) noexcept {
  if (element.value.kind != Kind::object) {
    return {"is not an object"};
  }
  if (take_key(element.members[0], digits, key).fault != nullptr) {
    return {"has no key that is a string of 1 to 1024 bytes or a 64-bit integer"};
  }
  const Maybe<int64_t> given = epoch_of(element.members[1]);
  *epoch = given.value;
  return {given.known ? nullptr : "has no epoch that is an integer from 0 to 9223372036854775807"};
}

Taken take_owner(const JsonElement& element, ListedOwner* owner) noexcept {
  const Taken claim = take_claim(element, owner->digits, &owner->key, &owner->epoch);
  if (claim.fault != nullptr) {
    return claim;
  }
  if (take_text(element.members[2], check_name, &owner->ns).fault != nullptr) {
    return {"has no namespace that is a string of 1 to 255 bytes"};
  }
  const JsonValue& writer = element.members[3];
  const bool valid = writer.kind == Kind::text && parse_writer(writer.text, &owner->writer);
  return {valid ? nullptr : "has no writer that is a UUID"};
}

}  // namespace fence
