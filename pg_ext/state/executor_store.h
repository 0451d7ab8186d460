// The leases of executors as they are stored: fence_internal.executor.
#ifndef FENCE_PG_EXT_EXECUTOR_STORE_H
#define FENCE_PG_EXT_EXECUTOR_STORE_H

#include <string_view>

#include "core/shard/shard_space.h"
#include "pg_ext/engine/relations.h"

namespace fence {

// tenure is not gone; the address lies in the memory of the call.
struct StoredExecutor {
  bool exists = false;
  Executor executor;
  ItemPointerData row{};
};

// What is committed now. Under the executor's lock it stays so.
StoredExecutor read_executor(std::string_view space, const WriterHash& id);

// A row of the table, as a scan of any kind found it. The name's bytes stand in the row.
StoredExecutor executor_of(TupleTableSlot* row);

// Stores it: a new row, a new version of stored.row, or none any more where nothing is left of
// it. The caller holds Exclusive on the executor, or on the space and the executor's lease has not
// been granted yet.
class ExecutorWriter {
 public:
  explicit ExecutorWriter(std::string_view space);
  void store(const Executor& executor, const ItemPointerData& row);
  void end();

 private:
  std::string_view space_;
  RowWriter rows_;
};

}  // namespace fence

#endif
