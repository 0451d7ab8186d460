// What the calls of executors have in common: who calls, and the answer about its lease.
#ifndef FENCE_SQLITE_EXT_EXECUTOR_CALL_H
#define FENCE_SQLITE_EXT_EXECUTOR_CALL_H

#include "core/base/writer.h"
#include "core/shard/shard.h"
#include "core/shard/shard_report.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/failure.h"
#include "sqlite_ext/engine/json_argument.h"
#include "sqlite_ext/shard/shard_store.h"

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

using HeldList = ItemList<HeldShard>;
using ConflictList = ItemList<Conflict>;
using ShardList = ItemList<int>;

// As read_list, but NULL is an empty array.
template <typename Item, typename Take>
bool read_report(Connection* connection, sqlite3_value* value, const ListRule& rule, Take take,
                 Arena* arena, ItemList<Item>* list, Failure* failure) noexcept {
  return sqlite3_value_type(value) == SQLITE_NULL ||
         read_list(connection, value, rule, take, arena, list, failure);
}

}  // namespace fence

#endif
