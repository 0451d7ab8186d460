// What the calls of executors have in common: who calls, and the answer about its lease.
#ifndef FENCE_SQLITE_EXT_EXECUTOR_CALL_H
#define FENCE_SQLITE_EXT_EXECUTOR_CALL_H

#include "core/base/writer.h"
#include "core/shard/shard.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/failure.h"
#include "sqlite_ext/state/shard_store.h"

namespace fence {

struct ExecutorCall {
  std::string_view space;
  WriterHash id{};
  UuidText spelled{};
};

// The first two arguments: (space, executor).
bool read_executor_call(sqlite3_value** values, ExecutorCall* call, Failure* failure) noexcept;

// What an executor is told of its lease.
struct LeaseAnswer {
  int64_t remaining_ms = 0;
  OwnedShards holding;
};

// Of an executor of a space that is loaded.
bool take_answer(const LoadedSpace& loaded, int self, Arena* arena, LeaseAnswer* answer,
                 Failure* failure) noexcept;

// The JSON arrays of a call about shards: what an executor says it holds, what it was refused,
// which shards it gives up.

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
