#include "pg_ext/base/server.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/entry_store.h"
#include "pg_ext/state/row_security.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "access/xlog.h"
#include "catalog/catalog.h"
#include "storage/lmgr.h"
}

namespace fence {

namespace {

// Of payloads that are copied at a time; the server's COPY gathers as much.
constexpr size_t most_staged_bytes = 65536;

// By the transaction that had stored it, which may still be open: it never counts.
bool was_taken_back(TupleTableSlot* row) {
  bool should_free = false;
  const HeapTupleHeaderData* header = ExecFetchSlotHeapTuple(row, false, &should_free)->t_data;
  return (header->t_infomask & (HEAP_XMAX_INVALID | HEAP_XMAX_IS_MULTI)) == 0 &&
         !HEAP_XMAX_IS_LOCKED_ONLY(header->t_infomask) &&
         HeapTupleHeaderGetRawXmin(header) == HeapTupleHeaderGetRawXmax(header);
}

}  // namespace

EntryWriter::EntryWriter(const RecordName& name, int64_t epoch)
    : name_(name), ns_(text_datum(name.ns)), key_(text_datum(name.key)), epoch_(epoch) {
  const OwnTable& whole = relations().entry;
  if (whole.spread != Spread::none) {
    // The locks first: an index that they wait for is news of the part.
    LockRelationOid(whole.table, RowExclusiveLock);
    LockRelationOid(table_of(whole, name).table, RowExclusiveLock);
  }
  table_ = open_table(table_of(whole, name), RowExclusiveLock);
  secured_ = relations().entry_is_secured;
  observed_ = (RelationIsLogicallyLogged(table_) || has_row_triggers(table_)) &&
              layer(Layer::single_insert);
  indexes_.open(table_);
}

EntryWriter::Row EntryWriter::row_of(const NewEntry& entry) const {
  Row row{};
  row.values[entry_column::idx] = Int64GetDatum(entry.idx);
  row.values[entry_column::epoch] = Int64GetDatum(epoch_);
  row.values[entry_column::ns] = ns_;
  row.values[entry_column::key] = key_;
  row.values[entry_column::payload] = PointerGetDatum(entry.payload);
  return row;
}

int EntryWriter::run_length(const NewEntry* entries, int count) {
  int length = 0;
  for (size_t bytes = 0; length < count && length < most_staged && bytes < most_staged_bytes;
       ++length) {
    bytes += VARSIZE_ANY(entries[length].payload);
  }
  return length;
}

void EntryWriter::stage(const NewEntry* entries, int count) {
  // A policy or trigger may run any code, which must not meet rows that no index knows.
  if (count < 2 || secured_ || has_row_triggers(table_)) {
    return;
  }
  if (observed_ && reserve(entries[0], entries[count - 1].idx).outcome != Outcome::stored) {
    return;
  }
  // A copy is not counted among what the transaction holds: the slots go with their memory.
  TupleDesc columns = CreateTupleDescCopy(RelationGetDescr(table_));
  TupleTableSlot* slots[most_staged];
  for (int i = 0; i < count; ++i) {
    Row row = row_of(entries[i]);
    slots[i] = MakeSingleTupleTableSlot(columns, &TTSOpsHeapTuple);
    ExecStoreHeapTuple(heap_form_tuple(columns, row.values, row.nulls), slots[i], true);
  }
  table_multi_insert(table_, slots, count, GetCurrentCommandId(true), 0, nullptr);
  for (int i = 0; i < count; ++i) {
    staged_[i] = slots[i]->tts_tid;
  }
  next_staged_ = entries;
  staged_count_ = count;
  staged_done_ = 0;
}

// The row, unless it is staged, then its index entries. Returns as OpenIndexes::add.
bool EntryWriter::insert(const NewEntry& entry) {
  Row row = row_of(entry);
  if (staged_done_ < staged_count_ && &entry == next_staged_) {
    mine_ = staged_[staged_done_++];
    ++next_staged_;
  } else {
    HeapTuple tuple = heap_form_tuple(RelationGetDescr(table_), row.values, row.nulls);
    simple_heap_insert(table_, tuple);
    mine_ = tuple->t_self;
    heap_freetuple(tuple);
  }
  return indexes_.add(&mine_, row.values);
}

void EntryWriter::take_back() {
  CommandCounterIncrement();  // no command removes what it has stored itself
  simple_heap_delete(table_, &mine_);
}

// The row of the same key that counts: one that stays, else one whose transaction is
// still open.
EntryWriter::Other EntryWriter::find_other(const NewEntry& entry, int64_t last_idx) {
  Other other;
  SnapshotData dirty;
  InitDirtySnapshot(dirty);
  IndexScan scan(entry_table(name_));
  scan.equal(name_.ns);
  scan.equal(name_.key);
  scan.at_least(entry.idx);
  scan.at_most(last_idx);
  scan.begin(&dirty);
  while (scan.next()) {
    TupleTableSlot* row = scan.row();
    const bool is_mine = ItemPointerIsValid(&mine_) && ItemPointerEquals(&row->tts_tid, &mine_);
    if (epoch_of_entry(row) != epoch_ || is_mine || (!observed_ && was_taken_back(row))) {
      continue;
    }
    other = {Outcome::open, TransactionIdIsValid(dirty.xmin) ? dirty.xmin : dirty.xmax,
             row->tts_tid};
    if (!TransactionIdIsValid(other.transaction)) {
      other.outcome = has_payload(row, entry) ? Outcome::same_bytes : Outcome::other_bytes;
      break;
    }
  }
  scan.end();
  return other;
}

// The cheap way is to insert first and take the row back on a conflict. But logical decoding and
// triggers would show that row, and a mirror would apply its DELETE to the entry that stays.
// Speculative insertion hides it, at the price of a WAL record for every entry. So where rows are
// observed, the index is searched first, under a lock that is held until they are in it.
EntryWriter::Other EntryWriter::reserve(const NewEntry& first, int64_t last_idx) {
  hold_lock_in_savepoint(insert_tag(name_.hash, epoch_), ExclusiveLock);
  reserved_ = true;
  const Other other = find_other(first, last_idx);
  if (other.outcome != Outcome::stored) {
    end_reservation();
  }
  return other;
}

void EntryWriter::end_reservation() {
  let_go_in_savepoint(insert_tag(name_.hash, epoch_), ExclusiveLock);
  reserved_ = false;
}

EntryWriter::Other EntryWriter::insert_or_take_back(const NewEntry& entry) {
  while (insert(entry)) {
    Other other = find_other(entry, entry.idx);
    if (other.outcome == Outcome::stored) {
      break;
    }
    // Not while the own row stands: two that wait so would wait for each other.
    take_back();
    if (other.outcome == Outcome::open) {
      other = find_other(entry, entry.idx);
    }
    if (other.outcome != Outcome::stored) {
      return other;
    }
  }
  return {};
}

EntryWriter::Other EntryWriter::attempt(const NewEntry& entry) {
  if (secured_) {
    check_policies(row_of(entry).values);
  }
  if (!observed_) {
    return insert_or_take_back(entry);
  }
  ItemPointerSetInvalid(&mine_);
  Other other = reserved_ ? Other() : reserve(entry, entry.idx);
  if (other.outcome == Outcome::stored) {
    other = insert_or_take_back(entry);  // A restore inserts rows without a reservation.
  }
  if (reserved_ && staged_done_ == staged_count_) {
    end_reservation();
  }
  if (other.outcome == Outcome::stored) {
    fire_row_triggers(table_, {}, mine_);
  }
  return other;
}

EntryWriter::Result EntryWriter::write(const NewEntry& entry) {
  Other other = attempt(entry);
  const bool waits = other.outcome == Outcome::open;
  while (other.outcome == Outcome::open) {
    XactLockTableWait(other.transaction, table_, &other.row, XLTW_InsertIndexUnique);
    other = attempt(entry);
  }
  return {other.outcome, waits};
}

EntryWriter::Outcome EntryWriter::write_at_once(const NewEntry& entry) {
  return attempt(entry).outcome;
}

void EntryWriter::end() {
  indexes_.end();
  CommandCounterIncrement();
  table_close(table_, NoLock);
}

}  // namespace fence
