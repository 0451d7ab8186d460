// The arguments of the calls about spaces of shards and leases. What cannot be one is raised at
// once (ZF010); what an executor reports and is only out of range is left out.
#ifndef FENCE_PG_EXT_LEASE_ARGUMENTS_H
#define FENCE_PG_EXT_LEASE_ARGUMENTS_H

#include "core/shard/shard_report.h"
#include "core/shard/shard_space.h"
#include "pg_ext/call/arguments.h"

namespace fence {

// The name of a space, argument 0.
std::string_view read_space_name(const Arguments& arguments);

// A lease: argument 1. uuid: in the spelling that is answered with.
struct ExecutorName {
  WriterHash id{};
  UuidText uuid{};
};
ExecutorName read_executor_name(const Arguments& arguments);

struct HeldShards {
  HeldShard* shards = nullptr;
  int count = 0;
};
// [{"shard", "epoch"}]; NULL is empty.
HeldShards read_held_shards(const Arguments& arguments, int argument, const ListRule& rule);

struct Conflicts {
  Conflict* conflicts = nullptr;
  int count = 0;
};
// [{"shard", "epoch", "other_writer"}]; NULL is empty.
Conflicts read_conflicts(const Arguments& arguments, int argument);

struct ShardList {
  int* shards = nullptr;
  int count = 0;
};
// [0, 1]
ShardList read_shard_list(const Arguments& arguments, int argument);

}  // namespace fence

#endif
