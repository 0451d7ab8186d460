// A whole space of shards with its executors: loaded for core/shard/shard_space.h, and stored
// again.
#ifndef FENCE_PG_EXT_SPACE_STORE_H
#define FENCE_PG_EXT_SPACE_STORE_H

#include <string_view>

#include "core/shard/shard_space.h"
#include "pg_ext/shard/shard_store.h"
#include "pg_ext/table/row_writes.h"

namespace fence {

struct LoadedSpace {
  std::string_view name;
  SpaceRow row;
  ShardSpace space;
  ItemPointerData* shard_rows = nullptr;     // where each stands; not valid: nowhere yet
  ItemPointerData* executor_rows = nullptr;  // likewise, with room for one more
};

// As the snapshot has it, in the memory of the call. name must live as long.
LoadedSpace load_space(std::string_view name, const SpaceRow& row, Snapshot snapshot);

// Stores what has changed of a space, whose lock the caller holds, with the locks of the leases
// that have changed. Returns whether any shard has.
bool store_space(int64_t now_ms, LoadedSpace* loaded);

OwnedShards holding_of(const LoadedSpace& loaded, int executor);

// The same from the rows, as of one moment: what is committed now. Reads the executor's shards
// only, and takes no lock. row: of the space, is read anew.
OwnedShards read_holding(std::string_view name, const WriterHash& executor, SpaceRow* row);

// The leases of executors as they are stored: fence_internal.executor.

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
