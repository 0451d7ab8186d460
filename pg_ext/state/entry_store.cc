#include "pg_ext/state/entry_store.h"

#include "pg_ext/call/arguments.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "access/detoast.h"
}

namespace fence {

namespace {

Place place_of(TupleTableSlot* row, const NewEntry& wanted) {
  Place place;
  place.taken = true;
  place.epoch = number_at(row, entry_column::epoch);
  place.same_bytes = has_payload(row, wanted);
  return place;
}

void scan_key(IndexScan* scan, const RecordName& name) {
  scan->equal(name.ns);
  scan->equal(name.key);
}

}  // namespace

int64_t idx_of_entry(TupleTableSlot* row) { return number_at(row, entry_column::idx); }

int64_t epoch_of_entry(TupleTableSlot* row) { return number_at(row, entry_column::epoch); }

const bytea* payload_of_entry(TupleTableSlot* row) {
  bool is_null = false;
  return DatumGetByteaPP(slot_getattr(row, entry_column::payload + 1, &is_null));
}

bool has_payload(TupleTableSlot* row, const NewEntry& entry) {
  bool is_null = false;
  const Datum stored = slot_getattr(row, entry_column::payload + 1, &is_null);
  const std::string_view wanted = bytes_of(PointerGetDatum(entry.payload));
  return toast_raw_datum_size(stored) - VARHDRSZ == wanted.size() && bytes_of(stored) == wanted;
}

void add_entry(TupleTableSlot* row, Rows* result) {
  slot_getallattrs(row);
  const Datum* stored = row->tts_values;
  Datum values[] = {stored[entry_column::idx], stored[entry_column::epoch],
                    stored[entry_column::payload]};
  bool nulls[] = {false, DatumGetInt64(stored[entry_column::epoch]) < 0, false};
  result->add(values, nulls);
}

Place find_place(const RecordName& name, const NewEntry& wanted, const StoredRecord& record) {
  Place place;
  IndexScan scan(entry_table(name));
  scan_key(&scan, name);
  scan.equal(wanted.idx);
  scan.begin(SnapshotSelf);
  while (!place.taken && scan.next()) {
    if (record.counts(number_at(scan.row(), entry_column::epoch))) {
      place = place_of(scan.row(), wanted);
    }
  }
  scan.end();
  return place;
}

Place find_own_place(const RecordName& name, const NewEntry& wanted, int64_t epoch) {
  Place place;
  IndexScan scan(entry_table(name));
  scan_key(&scan, name);
  scan.equal(wanted.idx);
  scan.equal(epoch);
  scan.begin(SnapshotSelf);
  if (scan.next()) {
    place = place_of(scan.row(), wanted);
  }
  scan.end();
  return place;
}

int64_t find_last(const RecordName& name, const StoredRecord& record, int64_t above) {
  int64_t last = -1;
  IndexScan scan(entry_table(name));
  scan_key(&scan, name);
  scan.above(above);
  scan.begin(SnapshotSelf);
  while (last < 0 && scan.next(BackwardScanDirection)) {
    if (record.counts(number_at(scan.row(), entry_column::epoch))) {
      last = number_at(scan.row(), entry_column::idx);
    }
  }
  scan.end();
  return last;
}

RemovedEntries remove_entries(const RecordName& name, const StoredRecord& record, int64_t above,
                              int64_t through) {
  RemovedEntries removed;
  if (through < 0 || above >= through) {
    return removed;
  }
  Relation table = open_table(entry_table(name), RowExclusiveLock);
  scan_entries(name, above + 1, through, SnapshotSelf, [&](const IndexScan& scan) {
    const int64_t epoch = epoch_of_entry(scan.row());
    removed.counted += record.counts(epoch) ? 1 : 0;
    removed.removal.note(remove_row(table, scan.row()->tts_tid), record.may_stay(epoch));
    return true;
  });
  CommandCounterIncrement();
  table_close(table, NoLock);
  return removed;
}

int64_t find_own_stored(const RecordName& name, int64_t epoch, int64_t from, int64_t to) {
  int64_t found = -1;
  scan_entries(name, from, to, SnapshotSelf, [&](const IndexScan& scan) {
    if (epoch_of_entry(scan.row()) == epoch && is_own_row(scan.row())) {
      found = idx_of_entry(scan.row());
    }
    return found < 0;
  });
  return found;
}

}  // namespace fence
