#include "pg_ext/shard/lease_arguments.h"

#include "core/base/argument.h"
#include "core/base/number.h"
#include "pg_ext/base/json.h"

namespace fence {

namespace {

// Never one of a space's.
constexpr int no_shard = -1;

// False where it is no whole number; *shard: no_shard where no space has one of it.
bool read_shard_number(const JsonbValue* value, int* shard) {
  if (value == nullptr || !is_json_number(*value)) {
    return false;
  }
  std::string_view digits = json_digits(*value);
  const ParsedNumber number = parse_decimal(digits);
  *shard = number.ok && number.value < most_shards ? static_cast<int>(number.value) : no_shard;
  if (!digits.empty() && digits[0] == '-') {
    digits.remove_prefix(1);
  }
  return !digits.empty() && digits.find_first_not_of("0123456789") == std::string_view::npos;
}

// {"shard", "epoch"}. An epoch that cannot be, or null as the detail of a refusal may have it,
// makes it no_shard's.
bool read_held_shard(const JsonbValue& element, HeldShard* held) {
  const JsonbValue* epoch = json_member(element, "epoch");
  if (!read_shard_number(json_member(element, "shard"), &held->shard) || epoch == nullptr ||
      (!is_json_number(*epoch) && epoch->type != jbvNull)) {
    return false;
  }
  if (epoch->type == jbvNull) {
    held->shard = no_shard;
    return true;
  }
  const ParsedNumber number = parse_decimal(json_digits(*epoch));
  held->epoch = number.value;
  held->shard = number.ok ? held->shard : no_shard;
  return true;
}

bool read_conflict(const JsonbValue& element, Conflict* conflict) {
  HeldShard held;
  const JsonbValue* other = json_member(element, "other_writer");
  if (!read_held_shard(element, &held) ||
      (other != nullptr && other->type != jbvBool && other->type != jbvNull)) {
    return false;
  }
  *conflict = {held.shard, held.epoch,
               other != nullptr && other->type == jbvBool && other->val.boolean};
  return true;
}

// Calls read(element, &value) for each element of the array and keeps those in range.
// null_is_empty: else NULL is no array.
template <typename Value, typename Read, typename InRange>
int read_array(const Arguments& arguments, int argument, bool null_is_empty, const Reason& fault,
               Value** values, Read read, InRange in_range) {
  if (arguments.is_null(argument) && null_is_empty) {
    return 0;
  }
  if (arguments.is_null(argument)) {
    arguments.refuse(fault);
  }
  const JsonArray array(arguments.datum(argument));
  if (!array.is_array()) {
    arguments.refuse(fault);
  }
  const auto room = static_cast<size_t>(array.count()) + 1;
  *values = static_cast<Value*>(palloc_extended(sizeof **values * room, MCXT_ALLOC_HUGE));
  int count = 0;
  for (int i = 0; i < array.count(); ++i) {
    Value value{};
    if (!read(*array.at(i), &value)) {
      arguments.refuse(fault, i + 1);
    }
    if (in_range(value)) {
      (*values)[count++] = value;
    }
  }
  return count;
}

}  // namespace

std::string_view read_space_name(const Arguments& arguments) {
  return arguments.name(0, reasons::bad_space);
}

ExecutorName read_executor_name(const Arguments& arguments) {
  ExecutorName name;
  if (arguments.is_null(1) || !parse_writer(bytes_of(arguments.datum(1)), &name.id) ||
      !spell_uuid(bytes_of(arguments.datum(1)), &name.uuid)) {
    arguments.refuse(reasons::bad_executor);
  }
  return name;
}

HeldShards read_held_shards(const Arguments& arguments, int argument) {
  HeldShards held;
  held.count = read_array(arguments, argument, true, reasons::bad_held, &held.shards,
                          read_held_shard, [](const HeldShard& one) { return one.shard >= 0; });
  return held;
}

Conflicts read_conflicts(const Arguments& arguments, int argument) {
  Conflicts found;
  found.count = read_array(arguments, argument, true, reasons::bad_fenced, &found.conflicts,
                           read_conflict, [](const Conflict& one) { return one.shard >= 0; });
  return found;
}

ShardList read_shard_list(const Arguments& arguments, int argument) {
  ShardList list;
  list.count = read_array(
      arguments, argument, false, reasons::bad_shard_list, &list.shards,
      [](const JsonbValue& element, int* shard) { return read_shard_number(&element, shard); },
      [](int shard) { return shard >= 0; });
  return list;
}

}  // namespace fence
