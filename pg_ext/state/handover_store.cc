#include "pg_ext/state/handover_store.h"

#include "pg_ext/table/row_place.h"
#include "pg_ext/table/row_writes.h"

namespace fence {

namespace {

// In the order of sql/pg/state/leases.sql.
enum Column {
  column_namespace,
  column_key,
  column_epoch,
  column_at,
  column_released,
  column_label,
  column_count
};
static_assert(column_count == handover_columns, "as many as the table has");

// The key's record and its lease have places of their own in the cache.
RecordName cached_as(const RecordName& name) { return {name.ns, name.key, name.hash + 2}; }

// label: 0 for NULL.
void write(const RecordName& name, const ItemPointerData& replaced, int64_t epoch, bool released,
           Datum label) {
  Relation table = open_table(relations().handover, RowExclusiveLock);
  Datum values[column_count] = {text_datum(name.ns),    text_datum(name.key),
                                Int64GetDatum(epoch),   TimestampTzGetDatum(GetCurrentTimestamp()),
                                BoolGetDatum(released), label};
  bool nulls[column_count] = {};
  nulls[column_label] = label == 0;
  remember_place(cached_as(name), store_at_place(table, replaced, values, nulls));
  table_close(table, NoLock);
}

}  // namespace

StoredHandover handover_of(TupleTableSlot* row) {
  const TimestampTz at = number_at(row, column_at);
  return {{number_at(row, column_epoch), at / 1000, flag_at(row, column_released),
           Label(optional_bytes_at(row, column_label))},
          at,
          row->tts_tid,
          flag_at(row, column_released) && !is_null_at(row, column_label)};
}

StoredHandover read_handover(const RecordName& name) {
  StoredHandover stored;
  read_row_of_key(relations().handover, cached_as(name),
                  [&](TupleTableSlot* row) { stored = handover_of(row); });
  return stored;
}

void write_takeover(const RecordName& name, const StoredHandover& last, int64_t epoch,
                    std::string_view label) {
  write(name, last.row, epoch, false, label.empty() ? 0 : text_datum(label));
}

void write_release(const RecordName& name, const StoredHandover& last, int64_t epoch,
                   bool keeps_history) {
  write(name, last.row, epoch, true, keeps_history ? text_datum("") : 0);
}

void remove_handover(const RecordName& name) {
  const ItemPointerData row = read_handover(name).row;
  if (ItemPointerIsValid(&row)) {
    RowWriter table(relations().handover);
    table.remove(row);
    table.end();
  }
}

}  // namespace fence
