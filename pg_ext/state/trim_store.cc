#include "pg_ext/base/settings.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/key_content.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/row_writes.h"

namespace fence {

namespace {

// The columns of fence_internal.trim_mark, in its order (sql/pg/state/tables.sql).
enum Column { column_namespace, column_key, column_epoch, column_trimmed, column_count };
static_assert(column_count == trim_mark_columns, "as many as the table has");

// Calls take(scan) for each mark of the key, until it answers false. Backwards,
// the newest version of the newest mark comes first, so the dead ones are not visited.
template <typename Take>
void scan_marks(const RecordName& name, Snapshot snapshot, Take take) {
  IndexScan scan(table_of(relations().trim_mark, name));
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.begin(snapshot);
  while (scan.next(BackwardScanDirection) && take(scan)) {
  }
  scan.end();
}

// Marks of lower epochs are in the record already: a claim, and a trim without an epoch, put them
// there.
int64_t find_newest(const RecordName& name, const StoredRecord& record, Snapshot snapshot) {
  int64_t trimmed = record.trimmed;
  scan_marks(name, snapshot, [&](const IndexScan& scan) {
    const bool found = record.counts(number_at(scan.row(), column_epoch));
    if (found) {
      trimmed = Max(trimmed, number_at(scan.row(), column_trimmed));
    }
    return !found;
  });
  return trimmed;
}

}  // namespace

int64_t find_trimmed(const RecordName& name, const StoredRecord& record) {
  return find_newest(name, record, SnapshotSelf);
}

void fold_trim_marks(const RecordName& name, const StoredRecord& record) {
  StoredRecord folded = record;
  folded.trimmed = find_trimmed(name, record);
  if (folded.trimmed > record.trimmed) {
    hold_table_for(table_of(relations().record, name).table, RowExclusiveLock,
                   settings.commit_wait);
    write_record(name, folded);
  }
}

int64_t find_trimmed_in_snapshot(const RecordName& name, const StoredRecord& record) {
  return find_newest(name, record, GetActiveSnapshot());
}

bool write_trimmed(const RecordName& name, int64_t epoch, int64_t trimmed) {
  Relation table = open_table(table_of(relations().trim_mark, name), RowExclusiveLock);
  ItemPointerData own{};
  bool hidden = false;
  scan_marks(name, SnapshotSelf, [&](const IndexScan& scan) {
    const int64_t other = number_at(scan.row(), column_epoch);
    if (other == epoch) {
      own = scan.row()->tts_tid;
    } else if (!remove_row(table, scan.row()->tts_tid) && other > epoch) {
      hidden = true;
    }
    // A trim without an epoch, or after fence_reset, finds higher marks, which would hide its own.
    return other > epoch;
  });
  Datum values[column_count] = {text_datum(name.ns), text_datum(name.key), Int64GetDatum(epoch),
                                Int64GetDatum(trimmed)};
  bool nulls[column_count] = {};
  bool stored = !hidden;
  if (stored && ItemPointerIsValid(&own)) {
    stored = try_replace_row(table, own, values, nulls);
  } else if (stored) {
    insert_row(table, values, nulls);
  }
  table_close(table, NoLock);
  return stored;
}

Removal remove_trim_marks(const RecordName& name, const StoredRecord& record) {
  Removal removal;
  Relation table = open_table(table_of(relations().trim_mark, name), RowExclusiveLock);
  scan_marks(name, SnapshotSelf, [&](const IndexScan& scan) {
    removal.note(remove_row(table, scan.row()->tts_tid),
                 record.may_stay(number_at(scan.row(), column_epoch)));
    return true;
  });
  table_close(table, NoLock);
  return removal;
}

}  // namespace fence
