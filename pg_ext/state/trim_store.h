// Up to where the logs were trimmed: fence_internal.trim_mark, one row for each epoch that
// trimmed a key. Nobody ever waits for a row that another epoch has touched. What is
// committed of them stands in the record as well.
#ifndef FENCE_PG_EXT_TRIM_STORE_H
#define FENCE_PG_EXT_TRIM_STORE_H

#include "pg_ext/engine/relations.h"
#include "pg_ext/state/record_store.h"

namespace fence {

// Up to here the log is trimmed, by what is committed and by this transaction.
int64_t find_trimmed(const RecordName& name, const StoredRecord& record);
// The first of them in the caller's snapshot, without telling the server's serializable machinery.
int64_t find_trimmed_in_snapshot(const RecordName& name, const StoredRecord& record);

// Writes into the record what the marks say, so that who appends need not look at them. Before a
// transaction that has trimmed commits; the caller holds Exclusive on the key.
void fold_trim_marks(const RecordName& name, const StoredRecord& record);

// Notes a trim under that epoch; older marks go, if nobody is at them. False: the row of
// this very epoch is being changed by another transaction. The caller holds the lock of
// its claimant.
bool write_trimmed(const RecordName& name, int64_t epoch, int64_t trimmed);

// Removes all marks of a key that nobody else is at.
Removal remove_trim_marks(const RecordName& name, const StoredRecord& record);

}  // namespace fence

#endif
