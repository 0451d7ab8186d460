// A key's log as the caller's snapshot shows it. Nothing here takes predicate locks.
#ifndef FENCE_PG_EXT_LOG_VIEW_H
#define FENCE_PG_EXT_LOG_VIEW_H

#include "pg_ext/state/entry_store.h"
#include "pg_ext/state/key_content.h"

namespace fence {

struct LogView {
  StoredRecord record;
  int64_t trimmed = -1;  // includes this transaction's trims

  // Whether a row of the entry table is an entry of this log. A trim or a delete leaves behind the
  // rows that another transaction has locked.
  bool shows(TupleTableSlot* row) const {
    return record.lives && record.counts(epoch_of_entry(row)) && idx_of_entry(row) > trimmed;
  }

  // Calls take(row) for each entry with idx from..to, until it returns false.
  template <typename Take>
  void scan(const RecordName& name, int64_t from, int64_t to, Take take,
            ScanDirection direction = ForwardScanDirection) const {
    if (!record.lives) {
      return;
    }
    IndexScan rows(entry_table(name));
    rows.equal(name.ns);
    rows.equal(name.key);
    rows.above(Max(from - 1, trimmed));
    if (to < INT64_MAX) {
      rows.at_most(to);
    }
    rows.begin(GetActiveSnapshot());
    while (rows.next(direction) &&
           (!record.counts(epoch_of_entry(rows.row())) || take(rows.row()))) {
    }
    rows.end();
  }

  // -1 if there is none. The last idx includes trimmed entries.
  int64_t first_idx(const RecordName& name) const { return find_end(name, ForwardScanDirection); }
  int64_t last_idx(const RecordName& name) const {
    const int64_t last = find_end(name, BackwardScanDirection);
    return Max(last, trimmed);
  }

  int64_t length(const RecordName& name) const {
    int64_t count = 0;
    scan(name, 0, INT64_MAX, [&](TupleTableSlot*) { return ++count > 0; });
    return count;
  }

 private:
  int64_t find_end(const RecordName& name, ScanDirection direction) const {
    int64_t idx = -1;
    const auto take = [&](TupleTableSlot* row) {
      idx = idx_of_entry(row);
      return false;
    };
    scan(name, 0, INT64_MAX, take, direction);
    return idx;
  }
};

// record: as the caller's snapshot has it.
inline LogView view_log(const RecordName& name, const StoredRecord& record) {
  return {record, record.lives ? find_trimmed_in_snapshot(name, record) : -1};
}

}  // namespace fence

#endif
