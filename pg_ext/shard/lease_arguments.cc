#include "pg_ext/shard/lease_arguments.h"

#include "core/base/argument.h"
#include "pg_ext/call/json_argument.h"

namespace fence {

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

HeldShards read_held_shards(const Arguments& arguments, int argument, const ListRule& rule) {
  HeldShards held;
  if (!arguments.is_null(argument)) {
    held.shards = JsonList(arguments, argument, rule).read<HeldShard>(take_held, &held.count);
  }
  return held;
}

Conflicts read_conflicts(const Arguments& arguments, int argument) {
  Conflicts found;
  if (!arguments.is_null(argument)) {
    found.conflicts =
        JsonList(arguments, argument, lists::fenced).read<Conflict>(take_conflict, &found.count);
  }
  return found;
}

ShardList read_shard_list(const Arguments& arguments, int argument) {
  ShardList list;
  list.shards =
      JsonList(arguments, argument, lists::shards).read<int>(take_shard_number, &list.count);
  return list;
}

}  // namespace fence
