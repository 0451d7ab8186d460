#include "core/lease/sweep.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/state/key_content.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/row_writes.h"

namespace fence {

namespace {

// The columns of fence_internal.value, in its order (sql/pg/state/tables.sql).
enum Column { column_namespace, column_key, column_name, column_epoch, column_value, column_count };
static_assert(column_count == value_columns, "as many as the table has");

// A name that is put and removed again and again, while dead rows cannot be cleaned up, keeps a
// row that says "removed". Without one, every look for the name would visit all of them.
bool is_often_removed(const RecordName& name, std::string_view value_name) {
  constexpr int often = 8;
  int removals = 0;
  IndexScan scan(table_of(relations().value, name));
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.equal(value_name);
  scan.begin(SnapshotAny);
  while (removals < often && scan.next(BackwardScanDirection)) {
    HeapTuple version = ExecFetchSlotHeapTuple(scan.row(), false, nullptr);
    const bool deleted = !table_tuple_satisfies_snapshot(scan.table(), scan.row(), SnapshotSelf) &&
                         ItemPointerEquals(&version->t_self, &version->t_data->t_ctid);
    removals += deleted || is_null_at(scan.row(), column_value) ? 1 : 0;
  }
  scan.end();
  return removals == often;
}

// row: of the same name and epoch, to be replaced; nullptr: there is none.
ValueChange store_value(const RecordName& name, int64_t epoch, std::string_view value_name,
                        const std::string_view* value, const ItemPointerData* row) {
  Relation table = open_table(table_of(relations().value, name), RowExclusiveLock);
  Datum values[column_count] = {text_datum(name.ns), text_datum(name.key), text_datum(value_name),
                                Int64GetDatum(epoch)};
  bool nulls[column_count] = {};
  nulls[column_value] = value == nullptr;
  if (value != nullptr) {
    values[column_value] = text_datum(*value);
  }
  bool stored = true;
  if (row != nullptr) {
    stored = try_replace_row(table, *row, values, nulls);
  } else {
    insert_row(table, values, nulls);
  }
  table_close(table, NoLock);
  return stored ? ValueChange::done : ValueChange::busy;
}

}  // namespace

StoredValue find_value(const RecordName& name, const StoredRecord& record,
                       std::string_view value_name) {
  StoredValue found;
  IndexScan scan(table_of(relations().value, name));
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.equal(value_name);
  scan.begin(SnapshotSelf);
  while (scan.next(BackwardScanDirection)) {
    if (!record.counts(number_at(scan.row(), column_epoch))) {
      continue;
    }
    found.exists = !is_null_at(scan.row(), column_value);
    found.epoch = number_at(scan.row(), column_epoch);
    found.is_own = is_own_row(scan.row());
    found.row = scan.row()->tts_tid;
    if (found.exists) {
      found.value = bytes_at(scan.row(), column_value);
      const Datum copy = text_datum(found.value);  // the row goes with the scan
      found.value = {VARDATA_ANY(DatumGetPointer(copy)), found.value.size()};
    }
    break;
  }
  scan.end();
  return found;
}

// A row of this epoch is replaced, mostly on its own page: a transaction that puts one name
// many times does not go through all that it has put before. Else whatever stands under the
// name goes, so that a removed value mostly leaves nothing. Where somebody else is at a row,
// this epoch says that the value is gone.
ValueChange write_value(const RecordName& name, int64_t epoch, std::string_view value_name,
                        const StoredValue& stored, const std::string_view* value) {
  const bool leaves_row = value != nullptr || is_often_removed(name, value_name);
  if (leaves_row && stored.epoch == epoch && ItemPointerIsValid(&stored.row)) {
    return store_value(name, epoch, value_name, value, &stored.row);
  }
  Relation table = open_table(table_of(relations().value, name), RowExclusiveLock);
  IndexScan scan(table_of(relations().value, name));
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.equal(value_name);
  scan.begin(SnapshotSelf);
  Removal removal;
  bool rest_is_hidden = false;  // by the row of this epoch
  while (!rest_is_hidden && scan.next(BackwardScanDirection)) {
    const bool older = number_at(scan.row(), column_epoch) < epoch;
    removal.note(remove_row(table, scan.row()->tts_tid), older);
    rest_is_hidden = leaves_row && older;
  }
  scan.end();
  CommandCounterIncrement();
  table_close(table, NoLock);
  if (!removal.safe) {
    return ValueChange::busy;
  }
  if (!leaves_row && removal.all) {
    return ValueChange::done;
  }
  return store_value(name, epoch, value_name, value, nullptr);
}

namespace {

template <typename Goes>
Removal remove_values_that(const RecordName& name, const StoredRecord& record, Goes goes) {
  Relation table = open_table(table_of(relations().value, name), RowExclusiveLock);
  IndexScan scan(table_of(relations().value, name));
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.begin(SnapshotSelf);
  Removal removal;
  while (scan.next()) {
    const int64_t epoch = number_at(scan.row(), column_epoch);
    if (goes(epoch)) {
      removal.note(remove_row(table, scan.row()->tts_tid), record.may_stay(epoch));
    }
  }
  scan.end();
  CommandCounterIncrement();
  table_close(table, NoLock);
  return removal;
}

template <typename Test>
bool any_value_row(const RecordName& name, Test test) {
  IndexScan scan(table_of(relations().value, name));
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.begin(SnapshotSelf);
  bool found = false;
  while (!found && scan.next()) {
    found = test(scan.row());
  }
  scan.end();
  return found;
}

}  // namespace

bool has_data_value(const RecordName& name, const StoredRecord& record, const Sweep& sweep) {
  // A name's rows come in the order of their epochs, and its last one says whether it has a value.
  std::string_view found;
  const auto confirms = [&](TupleTableSlot* row) {
    const std::string_view value_name = bytes_at(row, column_name);
    if (!found.empty() && found != value_name) {
      return true;
    }
    if (record.counts(number_at(row, column_epoch)) && sweep.is_data(value_name)) {
      found = is_null_at(row, column_value) ? std::string_view() : bytes_of(text_datum(value_name));
    }
    return false;
  };
  return record.lives && (any_value_row(name, confirms) || !found.empty());
}

bool try_lock_values(const RecordName& name) {
  Relation table = open_table(table_of(relations().value, name), RowExclusiveLock);
  const bool busy =
      any_value_row(name, [&](TupleTableSlot* row) { return !try_lock_row(table, row->tts_tid); });
  table_close(table, NoLock);
  return !busy;
}

Removal remove_values(const RecordName& name, const StoredRecord& record) {
  return remove_values_that(name, record, [](int64_t) { return true; });
}

Removal remove_old_values(const RecordName& name, const StoredRecord& record) {
  return remove_values_that(name, record,
                            [&](int64_t epoch) { return !record.lives || !record.counts(epoch); });
}

ValueRow value_of(TupleTableSlot* row) {
  slot_getallattrs(row);
  return {row->tts_values[column_name], number_at(row, column_epoch),
          is_null_at(row, column_value) ? 0 : row->tts_values[column_value]};
}

bool is_value_in_snapshot(const RecordName& name, const StoredRecord& record, const ValueRow& row) {
  if (!record.lives || !record.counts(row.epoch) || row.value == 0) {
    return false;
  }
  IndexScan scan(table_of(relations().value, name));
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.equal(bytes_of(row.name));
  scan.above(row.epoch);
  scan.begin(GetActiveSnapshot());
  bool superseded = false;
  while (!superseded && scan.next()) {
    superseded = record.counts(number_at(scan.row(), column_epoch));
  }
  scan.end();
  return !superseded;
}

}  // namespace fence
