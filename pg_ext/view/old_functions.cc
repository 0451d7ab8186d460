// The functions behind the views of 0.1.0. A database uses them until ALTER EXTENSION fence UPDATE,
// and a dump of 0.1.0 grants them. Each takes (namespace, key).
#include "pg_ext/engine/arguments.h"
#include "pg_ext/state/log_view.h"
#include "pg_ext/txn/access.h"

namespace fence {

namespace {

LogView view_if_allowed(const RecordName& name) {
  return may_read(name.ns) ? view_log(name, read_record_in_snapshot(name)) : LogView();
}

}  // namespace

// (idx, epoch, payload)
FENCE_FUNCTION(fence_pg_entries) {
  const RecordName name = Arguments(fcinfo).record_name();
  Rows rows(fcinfo);
  view_if_allowed(name).scan(name, 0, INT64_MAX, [&](TupleTableSlot* row) {
    add_entry(row, &rows);
    return true;
  });
  return 0;
}

// (first_idx, last_idx, length)
FENCE_FUNCTION(fence_pg_extent) {
  const RecordName name = Arguments(fcinfo).record_name();
  const LogView log = view_if_allowed(name);
  const int64_t first = log.first_idx(name);
  const int64_t last = log.last_idx(name);
  Datum values[] = {Int64GetDatum(first), Int64GetDatum(last), Int64GetDatum(log.length(name))};
  bool nulls[] = {first < 0, last < 0, false};
  Rows(fcinfo).add(values, nulls);
  return 0;
}

// (name, epoch, value)
FENCE_FUNCTION(fence_pg_values) {
  const RecordName name = Arguments(fcinfo).record_name();
  const StoredRecord record = view_if_allowed(name).record;
  Rows rows(fcinfo);
  IndexScan scan(table_of(relations().value, name));
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.begin(GetActiveSnapshot());
  while (scan.next(BackwardScanDirection)) {
    const ValueRow row = value_of(scan.row());
    if (is_value_in_snapshot(name, record, row)) {
      Datum values[] = {row.name, Int64GetDatum(row.epoch), row.value};
      bool nulls[] = {false, row.epoch == unfenced_epoch, false};
      rows.add(values, nulls);
    }
  }
  scan.end();
  return 0;
}

}  // namespace fence
