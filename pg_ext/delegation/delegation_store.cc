#include "pg_ext/delegation/delegation_store.h"

#include "pg_ext/call/failure.h"
#include "pg_ext/table/row_place.h"
#include "pg_ext/table/row_writes.h"

namespace fence {

namespace {

// The columns of fence_internal.delegation, in its order (sql/pg/state/homes.sql).
enum Column {
  column_scope,
  column_key,
  column_hash,
  column_holder,
  column_epoch,
  column_incarnation,
  column_first,
  column_counter,
  column_deadline_ms,
  column_recalled_ms,
  column_released,
  column_recovery,
  column_acquired,
  column_flush_to,
  column_request,
  column_count
};
static_assert(column_count == delegation_columns, "as many as the table has");

// In recalled_ms, which means nothing after a release. A search of the index delegation_holder
// starts above it.
constexpr int64_t unlisted_mark = -1;

RecordName name_of_row(TupleTableSlot* row) {
  return {bytes_at(row, column_scope), bytes_at(row, column_key),
          static_cast<uint64_t>(number_at(row, column_hash)), Kind::delegation};
}

bool find_from_place(const RecordName& name, StoredDelegation* stored) {
  Relation table = open_table(relations().delegation, AccessShareLock);
  TupleTableSlot* row = table_slot_create(table, nullptr);
  const bool found = fetch_from_place(table, name, recall_place(name), row);
  if (found) {
    *stored = delegation_of(row);
  }
  ExecDropSingleTupleTableSlot(row);
  table_close(table, NoLock);
  return found;
}

}  // namespace

// Of a holder that cannot be: no call is his, and his deadline passes.
StoredDelegation delegation_of(TupleTableSlot* row) {
  StoredDelegation stored;
  Delegation& one = stored.delegation;
  one.exists = true;
  read_16_bytes(row, column_holder, one.holder.bytes);
  one.reign = {number_at(row, column_epoch), number_at(row, column_incarnation)};
  one.first = number_at(row, column_first);
  one.counter = number_at(row, column_counter);
  one.deadline_ms = number_at(row, column_deadline_ms);
  stored.unlisted = number_at(row, column_recalled_ms) == unlisted_mark;
  one.recalled_ms = stored.unlisted ? 0 : number_at(row, column_recalled_ms);
  one.released = flag_at(row, column_released);
  one.recovery = flag_at(row, column_recovery);
  stored.acquired = static_cast<uint64_t>(number_at(row, column_acquired));
  stored.flush_to = static_cast<uint64_t>(number_at(row, column_flush_to));
  if (!is_null_at(row, column_request)) {
    const std::string_view request = bytes_at(row, column_request);
    stored.request = {pnstrdup(request.data(), request.size()), request.size()};
  }
  stored.row = row->tts_tid;
  return stored;
}

StoredDelegation read_delegation(const RecordName& name) {
  StoredDelegation stored;
  const bool found =
      find_from_place(name, &stored) ||
      find_current_row(
          relations().delegation,
          [&](IndexScan* scan) {
            scan->equal(name.ns);
            scan->equal(name.key);
          },
          [&](TupleTableSlot* row) { stored = delegation_of(row); }, BackwardScanDirection);
  if (found) {
    remember_place(name, stored.row);
  }
  return stored;
}

void write_delegation(const RecordName& name, const StoredDelegation& stored) {
  const Delegation& one = stored.delegation;
  Relation table = open_table(relations().delegation, RowExclusiveLock);
  Datum values[column_count] = {};
  bool nulls[column_count] = {};
  values[column_scope] = text_datum(name.ns);
  values[column_key] = text_datum(name.key);
  values[column_hash] = Int64GetDatum(static_cast<int64_t>(name.hash));
  values[column_holder] = bytes_datum(one.holder.bytes);
  values[column_epoch] = Int64GetDatum(one.reign.epoch);
  values[column_incarnation] = Int64GetDatum(one.reign.incarnation);
  values[column_first] = Int64GetDatum(one.first);
  values[column_counter] = Int64GetDatum(one.counter);
  values[column_deadline_ms] = Int64GetDatum(one.deadline_ms);
  values[column_recalled_ms] =
      Int64GetDatum(one.released && stored.unlisted ? unlisted_mark : one.recalled_ms);
  values[column_released] = BoolGetDatum(one.released);
  values[column_recovery] = BoolGetDatum(one.recovery);
  values[column_acquired] = Int64GetDatum(static_cast<int64_t>(stored.acquired));
  values[column_flush_to] = Int64GetDatum(static_cast<int64_t>(stored.flush_to));
  nulls[column_request] = stored.request.empty();
  values[column_request] = text_datum(stored.request);
  remember_place(name, store_at_place(table, stored.row, values, nulls));
  table_close(table, NoLock);
}

void remove_delegation(const StoredDelegation& stored) {
  Relation table = open_table(relations().delegation, RowExclusiveLock);
  remove_row(table, stored.row);
  table_close(table, NoLock);
}

DelegationScan::DelegationScan(BlockNumber page)
    : table_(open_table(relations().delegation, AccessShareLock)),
      row_(table_slot_create(table_, nullptr)),
      snapshot_(FreshSnapshot().get()),
      scan_(table_beginscan_strat(table_, SnapshotAny, 0, nullptr, true, false)) {
  if (page != InvalidBlockNumber) {
    heap_setscanlimits(scan_, page, 1);
  }
}

// Unlike SnapshotAny, this one marks the index entries of dead rows, which later scans then skip.
DelegationScan::DelegationScan(const IndexScan& keyed)
    : table_(keyed.table()), snapshot_(FreshSnapshot().get()), by_index_(keyed) {
  auto* not_dead = static_cast<Snapshot>(palloc0(sizeof(SnapshotData)));
  InitNonVacuumableSnapshot(*not_dead, GlobalVisTestFor(table_));
  by_index_->begin(not_dead);
  row_ = by_index_->row();
}

DelegationScan DelegationScan::of_scope(std::string_view scope) {
  IndexScan scan(relations().delegation);
  scan.equal(scope);
  return DelegationScan(scan);
}

DelegationScan DelegationScan::listed(const WriterHash* holder) {
  IndexScan scan(relations().delegation, &OwnTable::second);
  if (holder == nullptr) {
    scan.any();
  } else {
    scan.equal_bytes({reinterpret_cast<const char*>(holder->bytes), sizeof holder->bytes});
  }
  scan.above(unlisted_mark);
  return DelegationScan(scan);
}

bool DelegationScan::next_version() {
  return by_index_ ? by_index_->next() : table_scan_getnextslot(scan_, ForwardScanDirection, row_);
}

// With a snapshot of its own a scan would make serializable transactions depend on all of the
// table.
bool DelegationScan::next() {
  do {
    if (!next_version()) {
      return false;
    }
  } while (!table_tuple_satisfies_snapshot(table_, row_, snapshot_));
  name_ = name_of_row(row_);
  stored_ = delegation_of(row_);
  return true;
}

void DelegationScan::end() {
  UnregisterSnapshot(snapshot_);
  if (by_index_) {
    by_index_->end();
    return;
  }
  table_endscan(scan_);
  ExecDropSingleTupleTableSlot(row_);
  table_close(table_, NoLock);
}

}  // namespace fence
