#include "pg_ext/state/history_store.h"

#include <algorithm>

#include "pg_ext/base/settings.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/row_writes.h"

namespace fence {

namespace {

namespace column = history_column;

struct Row {
  Datum values[column::count] = {};
  bool nulls[column::count] = {};
};

void put_number(int at, const Maybe<int64_t>& number, Datum* values, bool* nulls) {
  values[at] = Int64GetDatum(number.value);
  nulls[at] = !number.known;
}

void put_text(int at, std::string_view text, Datum* values, bool* nulls) {
  values[at] = text.empty() ? 0 : text_datum(text);
  nulls[at] = text.empty();
}

// As far as the quotas tell causes apart.
Cause kind_of(std::string_view cause) {
  return cause == cause_name(Cause::released) ? Cause::released : Cause::expired;
}

// The rows of one key.
class History {
 public:
  explicit History(const RecordName& name)
      : name_(name),
        own_(table_of(relations().history, name)),
        table_(open_table(own_, RowExclusiveLock)),
        outer_(MemoryContextSwitchTo(AllocSetContextCreate(CurrentMemoryContext, "fence history",
                                                           ALLOCSET_DEFAULT_SIZES))) {}

  // Calls take(row, seq) for those up to `last`, the newest first.
  template <typename Take>
  void for_each(int64_t last, Take take) const {
    IndexScan scan(own_);
    scan.equal(name_.ns);
    scan.equal(name_.key);
    scan.any();
    scan.at_most(last);
    scan.begin(SnapshotSelf);
    while (scan.next(BackwardScanDirection)) {
      take(scan.row(), number_at(scan.row(), column::seq));
    }
    scan.end();
  }

  // A row that another session has locked stays until the next time.
  bool remove(TupleTableSlot* row) const { return remove_row(table_, row->tts_tid); }

  void insert(int64_t seq, const Recorder& by, Row* row) const {
    const char* role = OidIsValid(by.role) ? GetUserNameFromId(by.role, true) : nullptr;
    put_text(column::ns, name_.ns, row->values, row->nulls);
    put_text(column::key, name_.key, row->values, row->nulls);
    put_number(column::seq, seq, row->values, row->nulls);
    row->values[column::at] = TimestampTzGetDatum(GetCurrentTimestamp());
    put_number(column::next_epoch, by.next_epoch, row->values, row->nulls);
    put_text(column::next_label, by.next_label, row->values, row->nulls);
    put_text(column::role, role == nullptr ? "" : role, row->values, row->nulls);
    put_number(column::evicted, by.evicted, row->values, row->nulls);
    insert_row(table_, row->values, row->nulls);
  }

  void append(const Recorder& by, Row* row) const {
    const Cause kind = kind_of(bytes_of(row->values[column::cause]));
    int64_t highest = kept_seq;
    int count = 1;
    for_each(INT64_MAX, [&](TupleTableSlot* old, int64_t seq) {
      highest = std::max(highest, seq);
      if (seq <= kept_seq || (share_a_quota(kind, kind_of(bytes_at(old, column::cause))) &&
                              ++count > settings.history_rows)) {
        remove(old);
      }
    });
    if (highest < INT64_MAX) {  // only a damaged row has that
      insert(highest + 1, by, row);
    }
  }

  // A batch of claims may come here for thousands of keys.
  void end() const {
    CommandCounterIncrement();
    table_close(table_, NoLock);
    MemoryContextDelete(MemoryContextSwitchTo(outer_));
  }

 private:
  const RecordName& name_;
  const OwnTable& own_;
  Relation table_;
  MemoryContext outer_;
};

}  // namespace

void put_old_owner(const OldOwner& owner, Datum* values, bool* nulls) {
  const EndedOwnership& ended = owner.ended;
  put_text(column::cause, cause_name(ended.cause), values, nulls);
  put_number(column::epoch, ended.epoch, values, nulls);
  put_text(column::label, ended.label.view(), values, nulls);
  values[column::since] = TimestampTzGetDatum(owner.since);
  nulls[column::since] = !ended.since_ms.known;
  put_number(column::held_ms, ended.held_ms, values, nulls);
  put_number(column::lease_ms, ended.lease_ms, values, nulls);
  put_number(column::silent_ms, ended.silent_ms, values, nulls);
}

void add_history(const RecordName& name, const OldOwner& owner, const Recorder& by) {
  const History history(name);
  Row row;
  put_old_owner(owner, row.values, row.nulls);
  history.append(by, &row);
  history.end();
}

bool keep_for_successor(const RecordName& name, const OldOwner& owner) {
  const History history(name);
  bool free = true;
  history.for_each(kept_seq,
                   [&](TupleTableSlot* old, int64_t) { free = history.remove(old) && free; });
  if (free) {
    Row row;
    put_old_owner(owner, row.values, row.nulls);
    history.insert(kept_seq, {}, &row);
  }
  history.end();
  return free;
}

void add_kept_history(const RecordName& name, int64_t epoch, const Recorder& by) {
  const History history(name);
  Row row;
  if (read_kept_history(name, epoch, row.values, row.nulls)) {
    history.append(by, &row);
  }
  history.end();
}

bool read_kept_history(const RecordName& name, int64_t epoch, Datum* values, bool* nulls) {
  IndexScan scan(table_of(relations().history, name));
  scan.equal(name.ns);
  scan.equal(name.key);
  scan.equal(kept_seq);
  scan.begin(SnapshotSelf);
  const bool found = scan.next() && number_at(scan.row(), column::epoch) == epoch;
  if (found) {
    Row row;
    heap_deform_tuple(ExecCopySlotHeapTuple(scan.row()), scan.row()->tts_tupleDescriptor,
                      row.values, row.nulls);
    std::copy(row.values + column::at, row.values + column::next_epoch, values + column::at);
    std::copy(row.nulls + column::at, row.nulls + column::next_epoch, nulls + column::at);
  }
  scan.end();
  return found;
}

void remove_history(const RecordName& name) {
  const History history(name);
  history.for_each(INT64_MAX, [&](TupleTableSlot* row, int64_t) { history.remove(row); });
  history.end();
}

}  // namespace fence
