// What the calls of executors have in common: who calls, and the answer about its lease.
#ifndef FENCE_SQLITE_EXT_EXECUTOR_CALL_H
#define FENCE_SQLITE_EXT_EXECUTOR_CALL_H

#include "core/base/writer.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/arguments.h"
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

}  // namespace fence

#endif
