#include "core/shard/shard_report.h"

#include "core/base/limit.h"

namespace fence {

namespace lists {
constexpr Reason bad_held = {Code::out_of_range, "%f",
                             "pass a JSON array of objects with the members shard (an integer) and "
                             "epoch (an integer or decimal text)"};
const ListRule previous = {"previous", most_reported_shards, bad_held, {"shard", "epoch"}};
const ListRule claimed = {"claimed", most_reported_shards, bad_held, {"shard", "epoch"}};
const ListRule fenced = {"fenced",
                         most_reported_shards,
                         {Code::out_of_range, "%f",
                          "pass a JSON array of objects with the members shard and epoch, adding "
                          "other_writer set to true after a ZF002 refusal"},
                         {"shard", "epoch", "other_writer"}};
const ListRule shards = {
    "shards",
    most_reported_shards,
    {Code::out_of_range, "%f", "pass a JSON array of shard numbers, which start at 0"}};
}  // namespace lists

namespace {

using Kind = JsonValue::Kind;

// Of any size and sign, as a number or as text.
bool is_integer(const JsonValue& value) noexcept {
  std::string_view digits = value.text;
  digits.remove_prefix(!digits.empty() && digits[0] == '-' ? 1 : 0);
  return value.kind == Kind::whole ||
         (!digits.empty() && digits.find_first_not_of("0123456789") == std::string_view::npos);
}

Taken take_number(const JsonValue& value, const char* fault, int* shard) noexcept {
  const Maybe<int64_t> number = epoch_of(value);
  const bool possible = number.known && number.value < most_shards;
  *shard = possible ? static_cast<int>(number.value) : 0;
  return {is_integer(value) ? nullptr : fault, !possible};
}

}  // namespace

Taken take_shard_number(const JsonElement& element, int* shard) noexcept {
  return take_number(element.value, "is not an integer", shard);
}

Taken take_held(const JsonElement& element, HeldShard* held) noexcept {
  if (element.value.kind != Kind::object) {
    return {"is not an object"};
  }
  const Taken shard =
      take_number(element.members[0], "has no shard that is an integer", &held->shard);
  if (shard.fault != nullptr) {
    return shard;
  }
  // The detail of a refusal may have null for an epoch.
  const Kind kind = element.members[1].kind;
  if (kind != Kind::whole && kind != Kind::fraction && kind != Kind::text && kind != Kind::null) {
    return {"has no epoch that is a number, a string or null"};
  }
  const Maybe<int64_t> epoch = epoch_of(element.members[1]);
  held->epoch = epoch.value;
  return {nullptr, shard.left_out || !epoch.known};
}

Taken take_conflict(const JsonElement& element, Conflict* conflict) noexcept {
  HeldShard held;
  const Taken taken = take_held(element, &held);
  const Kind other = element.members[2].kind;
  *conflict = {held.shard, held.epoch, other == Kind::yes};
  const bool is_flag =
      other == Kind::absent || other == Kind::null || other == Kind::yes || other == Kind::no;
  return taken.fault != nullptr || is_flag ? taken
                                           : Taken{"has an other_writer that is not a boolean"};
}

}  // namespace fence
