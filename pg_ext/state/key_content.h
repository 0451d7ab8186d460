// All that a key holds beside its record: entries, trim marks, values.
#ifndef FENCE_PG_EXT_KEY_CONTENT_H
#define FENCE_PG_EXT_KEY_CONTENT_H

#include <string_view>

#include "core/oplog/append.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/table/relations.h"

namespace fence {

struct Sweep;

// Where the log of a key ends; nothing, where it does not live.
// likely_last makes the search cheaper if the log reaches that idx, and never changes the result.
LogEnd find_log_end(const RecordName& name, const StoredRecord& record, int64_t likely_last = -1);

// Removes it, as far as no other transaction is at it. Where what is left might count in a
// later life of the key, the key must not be deleted. The caller holds Exclusive on the key,
// and stores the record as deleted.
struct RemovedContent {
  int64_t entries = 0;  // that there were
  Removal removal;
};
RemovedContent remove_content(const RecordName& name, const StoredRecord& record);

// Whether nothing is stored of a key, whatever it is worth.
bool has_no_content(const RecordName& name);

// Removes what does not count: entries below the trim, entries and values of earlier lives;
// and all trim marks, so the caller notes in the record where the log begins.
Removal remove_leftovers(const RecordName& name, const StoredRecord& record);

// Up to where the logs were trimmed: fence_internal.trim_mark, one row for each epoch that
// trimmed a key. Nobody ever waits for a row that another epoch has touched. What is
// committed of them stands in the record as well.

// Up to here the log is trimmed, by what is committed and by this transaction.
int64_t find_trimmed(const RecordName& name, const StoredRecord& record);
// The first of them in the caller's snapshot, without telling the server's serializable machinery.
int64_t find_trimmed_in_snapshot(const RecordName& name, const StoredRecord& record);

// Writes into the record what the marks say, so that who appends need not look at them. Before a
// transaction that has trimmed commits; the caller holds Exclusive on the key.
// Like a claim, that commit never waits for its client, so its row lock cannot block a successor.
void fold_trim_marks(const RecordName& name, const StoredRecord& record);

// Notes a trim under that epoch; the mark before it goes, if nobody is at it. False: the row of
// this very epoch is being changed by another transaction. The caller holds the lock of
// its claimant.
bool write_trimmed(const RecordName& name, int64_t epoch, int64_t trimmed);

// Removes all marks of a key that nobody else is at.
Removal remove_trim_marks(const RecordName& name, const StoredRecord& record);

// Small named values of keys: fence_internal.value, a row for each epoch that put one. The
// one of the highest epoch counts. Nobody ever waits for a row that another epoch touched.

// What stands under a name now, for this transaction and by what is committed.
struct StoredValue {
  bool exists = false;
  int64_t epoch = unfenced_epoch;
  std::string_view value;
  bool is_own = false;    // this transaction has stored it
  ItemPointerData row{};  // valid also where it says that the value was removed
};
StoredValue find_value(const RecordName& name, const StoredRecord& record,
                       std::string_view value_name);

// Whether the row of this very epoch is being changed by another transaction, or one of a
// higher epoch (from before a reset), which would count before this one: then nothing was done.
enum class ValueChange : unsigned char { done, busy };

// stored: what find_value found. value nullptr: removes it. The caller holds the lock of its
// claimant.
ValueChange write_value(const RecordName& name, int64_t epoch, std::string_view value_name,
                        const StoredValue& stored, const std::string_view* value);

// Whether the key has a value that keeps it from that sweep.
bool has_data_value(const RecordName& name, const StoredRecord& record, const Sweep& sweep);

// Locks the rows of all values of a key. False, at once, if another transaction has locked one.
bool try_lock_values(const RecordName& name);

// Removes all values of a key, as far as nobody else is at them.
Removal remove_values(const RecordName& name, const StoredRecord& record);

// Removes those of earlier lives, or all where the key is deleted.
Removal remove_old_values(const RecordName& name, const StoredRecord& record);

// A row of the table. Its Datums point into the row.
struct ValueRow {
  Datum name;
  int64_t epoch;
  Datum value;  // 0: removed
};
ValueRow value_of(TupleTableSlot* row);

// Whether the row is the current value of its name in the caller's snapshot.
bool is_value_in_snapshot(const RecordName& name, const StoredRecord& record, const ValueRow& row);

}  // namespace fence

#endif
