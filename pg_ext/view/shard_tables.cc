// The foreign tables behind shard_assignments and executors. Their columns are in the order of
// sql/pg/shard/shards.sql.
#include "pg_ext/base/clock.h"
#include "pg_ext/base/rows.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/shard/space_change.h"
#include "pg_ext/view/view_table.h"

namespace fence {

namespace {

// Calls take(row) for the rows of the caller's snapshot that have this space and, if given, this
// executor at the start of the index.
template <typename Take>
void for_each(IndexScan scan, std::string_view space, const WriterHash* executor, Take take) {
  scan.equal(space);
  if (executor != nullptr) {
    scan.equal_bytes({reinterpret_cast<const char*>(executor->bytes), sizeof executor->bytes});
  }
  scan.begin(GetActiveSnapshot());
  while (scan.next()) {
    take(scan.row());
  }
  scan.end();
}

// The space that the scan met last, and the time then.
struct LastSpace {
  uint64_t hash;
  int64_t lease_ms;
  int64_t now_ms;
  bool same_boot;  // otherwise nobody knows how much time has passed

  int64_t since(int64_t then_ms) const { return same_boot ? Max(now_ms - then_ms, 0) : 0; }
};

const LastSpace& space_in(const ViewRow& row) {
  auto* last = static_cast<LastSpace*>(row.memo);
  const std::string_view name = bytes_of(row.values[0]);
  if (last->hash != space_hash(name)) {
    *last = {space_hash(name), 0, boottime_ms(), false};
    for_each(IndexScan(relations().shard_space), name, nullptr, [&](TupleTableSlot* stored) {
      last->lease_ms = space_of(stored).lease_ms;
      last->same_boot = space_of(stored).boot == current_boot();
    });
  }
  return *last;
}

StoredExecutor find_executor(const ViewRow& row, const WriterHash& id) {
  StoredExecutor found;
  if (!is_nobody(id)) {
    for_each(IndexScan(relations().executor), bytes_of(row.values[0]), &id,
             [&](TupleTableSlot* stored) { found = executor_of(stored); });
  }
  return found;
}

// Both views have executor, writer, address and remaining_ms in a row.
void fill_lease(const ViewRow& row, int first, const Executor& one) {
  const LastSpace& space = space_in(row);
  row.set_fingerprint(first, one.id);
  row.set_fingerprint(first + 1, one.writer);
  row.set(first + 2, text_datum(one.address));
  if (space.same_boot) {
    row.set_number(first + 3, one.tenure == Tenure::live ? remaining_ms(one, space.now_ms) : 0);
  }
}

enum ShardColumn {
  shard_number = 1,
  shard_epoch,
  shard_owner,
  shard_ownerless = 7,
  shard_revoke,
  shard_next
};
constexpr Oid shard_types[] = {TEXTOID, INT4OID, INT8OID, TEXTOID, TEXTOID,
                               TEXTOID, INT8OID, INT8OID, INT8OID, TEXTOID};

bool fill_shard(const ViewRow& row) {
  row.set(shard_number, Int32GetDatum(shard_number_of(row.stored)));
  row.set_unless_negative(shard_epoch, shard_of_row(row.stored).epoch);
  return true;
}

// As in load_space(), a shard whose executor is no longer known has no owner.
void fill_owner(const ViewRow& row) {
  const StoredShard shard = shard_of_row(row.stored);
  const StoredExecutor owner = find_executor(row, shard.owner);
  if (!owner.exists) {
    row.set_number(shard_ownerless, space_in(row).since(shard.since_ms));
    return;
  }
  fill_lease(row, shard_owner, owner.executor);
  if (find_executor(row, shard.next).exists) {
    row.set_number(shard_revoke, space_in(row).since(shard.since_ms));
    row.set_fingerprint(shard_next, shard.next);
  }
}

enum ExecutorColumn {
  executor_id = 1,
  executor_shards = 5,
  executor_revoking,
  executor_replacements
};
constexpr Oid executor_types[] = {TEXTOID, TEXTOID, TEXTOID, TEXTOID,
                                  INT8OID, INT8OID, INT8OID, INT8OID};

bool fill_executor(const ViewRow& row) {
  const Executor one = executor_of(row.stored).executor;
  const LastSpace& space = space_in(row);
  const bool recent = !space.same_boot || space.now_ms - one.replaced_ms < space.lease_ms;
  fill_lease(row, executor_id, one);
  row.set_number(executor_replacements, recent ? one.replacements : 0);
  return one.tenure == Tenure::live;
}

void count_shards(const ViewRow& row) {
  const WriterHash id = executor_of(row.stored).executor.id;
  int64_t owned = 0;
  int64_t recalled = 0;
  for_each(IndexScan(relations().shard, &OwnTable::second), bytes_of(row.values[0]), &id,
           [&](TupleTableSlot* stored) {
             ++owned;
             recalled += is_nobody(shard_of_row(stored).next) ? 0 : 1;
           });
  row.set_number(executor_shards, owned);
  row.set_number(executor_revoking, recalled);
}

// Returns the rows of a foreign table from a function. Its further columns are NULL.
Datum return_all(FunctionCallInfo fcinfo, const ViewTable& view) {
  constexpr int most_columns = 12;
  Datum values[most_columns] = {};
  bool nulls[most_columns];
  Rows rows(fcinfo);
  RowMemory memory;
  IndexScan scan(relations().*view.source);
  scan.begin(GetActiveSnapshot());
  const ViewRow row = {scan.row(), values, nulls, ~ColumnSet{0}, palloc0(view.memo_size)};
  const auto add = [&] {
    std::memset(nulls, true, sizeof nulls);
    slot_getallattrs(row.stored);
    for (int i = 0; i < view.key_columns; ++i) {
      row.set(i, row.stored->tts_values[i]);
    }
    if (view.fill(row)) {
      view.fill_expensive(row);
      rows.add(values, nulls);
    }
    return true;
  };
  while (scan.next()) {
    if (view.may_see(bytes_at(row.stored, 0))) {
      memory.run(add);
    }
  }
  scan.end();
  memory.end();
  return 0;
}

}  // namespace

ViewTable views::shards() {
  const ColumnSet of_owner = (2U << shard_next) - (1U << shard_owner);
  return {"assigned_shards",
          &Relations::shard,
          shard_types,
          lengthof(shard_types),
          2,
          may_see_space,
          fill_shard,
          sizeof(LastSpace),
          of_owner,
          fill_owner};
}

ViewTable views::executors() {
  const ColumnSet counts = 1U << executor_shards | 1U << executor_revoking;
  return {"live_executors",
          &Relations::executor,
          executor_types,
          lengthof(executor_types),
          1,
          may_see_space,
          fill_executor,
          sizeof(LastSpace),
          counts,
          count_shards};
}

// fence_doctor reads the two tables through these functions.
FENCE_FUNCTION(fence_pg_assignments) { return return_all(fcinfo, views::shards()); }
FENCE_FUNCTION(fence_pg_executors) { return return_all(fcinfo, views::executors()); }

}  // namespace fence
