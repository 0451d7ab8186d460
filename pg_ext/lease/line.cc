#include "pg_ext/lease/line.h"

#include "pg_ext/table/row_writes.h"

extern "C" {
#include "access/xlog.h"
}

namespace fence {

namespace {

// In the order of sql/pg/state/leases.sql.
enum Column {
  column_namespace,
  column_key,
  column_since,
  column_writer,
  column_seen,
  column_label,
  column_count
};
static_assert(column_count == campaign_columns, "as many as the table has");

// Calls visit(place) in the order of the line until it returns false. Without a key, it visits the
// lines of the whole namespace.
template <typename Visit>
void scan_line(const RecordName& name, Snapshot snapshot, Visit visit) {
  if (RecoveryInProgress()) {
    return;
  }
  IndexScan scan(relations().campaign);
  scan.equal(name.ns);
  if (!name.key.empty()) {
    scan.equal(name.key);
  }
  scan.begin(snapshot);
  const TimestampTz now = GetCurrentTimestamp();
  while (scan.next() && visit(place_of(scan.row(), now))) {
  }
  scan.end();
}

template <typename Visit>
void scan_line(const RecordName& name, Visit visit) {
  FreshSnapshot fresh;
  scan_line(name, fresh.get(), visit);
  fresh.end();
}

bool has_expired(const StoredPlace& place) { return !place_counts(place.silent_ms, still_held); }

// A row that another transaction has touched stays: that one is removing or refreshing it.
// Returns whether it has removed an unexpired place of the writer.
template <typename Goes>
bool remove_places(const RecordName& name, Goes goes, const WriterHash& writer = nobody.writer) {
  Relation table = nullptr;
  bool had_place = false;
  scan_line(name, [&](const StoredPlace& place) {
    if (goes(place)) {
      table = table != nullptr ? table : open_table(relations().campaign, RowExclusiveLock);
      const bool removed = remove_row(table, place.row);
      had_place = had_place || (removed && place.writer == writer && !has_expired(place));
    }
    return true;
  });
  if (table != nullptr) {
    CommandCounterIncrement();
    table_close(table, NoLock);
  }
  return had_place;
}

}  // namespace

StoredPlace place_of(TupleTableSlot* row, TimestampTz now) {
  StoredPlace place;
  place.since = number_at(row, column_since);
  read_16_bytes(row, column_writer, place.writer.bytes);
  place.silent_ms = now / 1000 - number_at(row, column_seen) / 1000;
  place.label = optional_bytes_at(row, column_label);
  place.row = row->tts_tid;
  return place;
}

Standing read_line(const RecordName& name, const WriterHash& writer, TimestampTz arrival,
                   int64_t free_ms) {
  Standing standing;
  scan_line(name, [&](const StoredPlace& place) {
    standing.empty = false;
    if (place.writer == writer && !has_expired(place)) {
      standing.own = place;
      standing.own.label = {};
      return false;
    }
    const bool counts = place_counts(place.silent_ms, free_ms) && layer(Layer::keeps_line);
    standing.ahead += counts && place.since < arrival ? 1 : 0;
    return true;
  });
  return standing;
}

void keep_place(const RecordName& name, const WriterHash& writer, std::string_view label,
                const Standing& standing) {
  const StoredPlace& own = standing.own;
  const bool joins = !ItemPointerIsValid(&own.row);
  if (joins && !standing.empty) {
    remove_places(name, has_expired);  // a key that is held for months is never taken
  }
  const TimestampTz now = GetCurrentTimestamp();
  Datum values[column_count] = {text_datum(name.ns),
                                text_datum(name.key),
                                TimestampTzGetDatum(joins ? now : own.since),
                                bytes_datum(writer.bytes),
                                TimestampTzGetDatum(now),
                                label.empty() ? 0 : text_datum(label)};
  bool nulls[column_count] = {};
  nulls[column_label] = label.empty();
  Relation table = open_table(relations().campaign, RowExclusiveLock);
  if (joins) {
    insert_row(table, values, nulls);
  } else {
    try_replace_row(table, own.row, values, nulls);
  }
  table_close(table, NoLock);
}

bool leave_line(const RecordName& name, const WriterHash& writer, int64_t free_ms) {
  const auto goes = [&](const StoredPlace& place) {
    return place.writer == writer ||
           (free_ms != still_held && !place_counts(place.silent_ms, free_ms));
  };
  return remove_places(name, goes, writer);
}

int64_t count_places(const RecordName& name, Snapshot snapshot) {
  int64_t count = 0;
  scan_line(name, snapshot, [&](const StoredPlace& place) {
    count += has_expired(place) ? 0 : 1;
    return true;
  });
  return count;
}

void remove_expired_places(std::string_view ns) { remove_places({ns, {}}, has_expired); }

}  // namespace fence
