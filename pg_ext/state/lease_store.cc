#include "pg_ext/state/lease_store.h"

#include "pg_ext/state/record_store.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/owner_rights.h"
#include "pg_ext/table/row_place.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "access/subtrans.h"
#include "common/hashfn.h"
}

namespace fence {

namespace {

// In the order of sql/pg/state/leases.sql.
enum Column {
  column_namespace,
  column_key,
  column_epoch,
  column_writer,
  column_run,
  column_deadline_ms,
  column_length_ms,
  column_count
};
static_assert(column_count == lease_columns, "as many as the table has");

// The key's record has a place of its own in the cache.
RecordName cached_as(const RecordName& name) { return {name.ns, name.key, name.hash + 1}; }

}  // namespace

StoredLease lease_of(TupleTableSlot* row) {
  StoredLease stored;
  stored.lease.owner.epoch = number_at(row, column_epoch);
  read_16_bytes(row, column_writer, stored.lease.owner.writer.bytes);
  stored.lease.run = number_at(row, column_run);
  stored.lease.deadline_ms = number_at(row, column_deadline_ms);
  stored.lease.length_ms = number_at(row, column_length_ms);
  stored.row = row->tts_tid;
  stored.settled = !may_be_replaced(row);
  return stored;
}

StoredLease read_lease(const RecordName& name) {
  StoredLease stored;
  read_row_of_key(table_of(relations().lease, name), cached_as(name),
                  [&](TupleTableSlot* row) { stored = lease_of(row); });
  return stored;
}

bool may_have_lease(const RecordName& name) {
  return recall_place(cached_as(name)).ip_posid != InvalidOffsetNumber ||
         may_have_row(table_of(relations().lease, name), name);
}

// The note has the time in its lower bits, and above them the run and the shards that it is about.
// It needs no lock, because any reading of the clock after a move is late enough.
LeaseClock count_from_arrival(LeaseClock clock) {
  if (relations().lease.spread != Spread::nodes || clock.run == 0) {
    return clock;
  }
  constexpr int64_t time_mask = (int64_t{1} << 40) - 1;
  const uint64_t state = hash_combine64(hash_local_placements(), static_cast<uint64_t>(clock.run));
  const int64_t mark = static_cast<int64_t>(state >> 1) & ~time_mask;
  const Oid sequence =
      get_relname_relid("shards_arrived", get_rel_namespace(relations().lease.table));
  int64_t note = last_value_of(sequence);
  if ((note & ~time_mask) != mark) {
    note = mark | (clock.now_ms & time_mask);
    if (!XactReadOnly && !IsInParallelMode()) {
      set_last_value(sequence, note);
    }
  }
  clock.began_ms = Max(clock.began_ms, note & time_mask);
  return clock;
}

Maybe<RecordName> find_renewer(const RecordName& name, const StoredLease& stored) {
  if (stored.settled || !layer(Layer::awaits_renewer)) {
    return {};
  }
  // The renewer's locks name its whole transaction, so that a loop of savepoints takes no more.
  return find_row_holder(table_of(relations().lease, name), name, SubTransGetTopmostTransaction);
}

StoredLease read_lease_for_update(const RecordName& name, Waiting waiting, int64_t deadline) {
  const StoredLease stored = read_lease(name);
  for (auto renewer = find_renewer(name, stored); renewer.known;
       renewer = find_renewer(name, stored)) {
    wait_for_open_claims(renewer.value, deadline, {}, waiting);
  }
  return stored.settled ? stored : read_lease(name);
}

void write_lease(const RecordName& name, const StoredLease& stored) {
  const KeyLease& lease = stored.lease;
  Relation table = open_table(table_of(relations().lease, name), RowExclusiveLock);
  Datum values[column_count] = {text_datum(name.ns),
                                text_datum(name.key),
                                Int64GetDatum(lease.owner.epoch),
                                bytes_datum(lease.owner.writer.bytes),
                                Int64GetDatum(lease.run),
                                Int64GetDatum(lease.deadline_ms),
                                Int64GetDatum(lease.length_ms)};
  bool nulls[column_count] = {};
  remember_place(cached_as(name), store_at_place(table, stored.row, values, nulls));
  table_close(table, NoLock);
}

void remove_lease(const RecordName& name) {
  const StoredLease stored = read_lease_for_update(name, Waiting::claim, claim_deadline());
  if (ItemPointerIsValid(&stored.row)) {
    RowWriter table(table_of(relations().lease, name));
    table.remove(stored.row);
    table.end();
  }
}

}  // namespace fence
