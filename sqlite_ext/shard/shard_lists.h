// The JSON arrays of a call about shards: what an executor says it holds, what it was refused,
// which shards it gives up.
#ifndef FENCE_SQLITE_EXT_SHARD_LISTS_H
#define FENCE_SQLITE_EXT_SHARD_LISTS_H

#include "core/shard/shard.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

struct HeldList {
  HeldShard* items = nullptr;
  int count = 0;
};
struct ConflictList {
  Conflict* items = nullptr;
  int count = 0;
};
struct ShardList {
  int* items = nullptr;
  int count = 0;
};

// Each reads a value of a call into an arena; NULL is an empty array. ZF010 for what is no array of
// such elements. Left out are elements with a number that cannot be: a report must not fail a
// renewal.
bool read_held(Connection* connection, sqlite3_value* value, Arena* arena, HeldList* list,
               Failure* failure) noexcept;
bool read_conflicts(Connection* connection, sqlite3_value* value, Arena* arena, ConflictList* list,
                    Failure* failure) noexcept;
bool read_shard_list(Connection* connection, sqlite3_value* value, Arena* arena, ShardList* list,
                     Failure* failure) noexcept;

}  // namespace fence

#endif
