// Renewals and releases of keys. The call notes them, and the commit stores them.
#ifndef FENCE_PG_EXT_LEASE_CHANGES_H
#define FENCE_PG_EXT_LEASE_CHANGES_H

#include "core/lease/history.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/txn/assertions.h"

namespace fence {

class HistoryWriter;

// Makes the commit extend the lease of an asserted key, or release a key. A rollback, also to a
// savepoint, undoes either.
void renew_with_commit(const RecordName& name, int64_t lease_ms);
void release_with_commit(const RecordName& name, const Claimant& owner);
// The lease_ms of the renewal that the commit will store, or 0.
int64_t pending_renewal_ms(const RecordName& name);
// The release that the commit will store, or nullptr.
const Assertion* find_release(const RecordName& name);
bool is_released_here(const RecordName& name, int64_t epoch);

// The transaction remembers its last poll of a campaign that did not get the key.
void note_lost_poll(const RecordName& name, const WriterHash& writer);
bool has_lost_poll(const RecordName& name, const WriterHash& writer);

// At commit, after lock_and_check(): extends the lease of an assertion that has renew_ms.
void store_renewal(const Assertion& renewed);

// Before fence_renew_many writes its first lease: takes the locks by which find_renewer() knows it.
void begin_renewing_rows();

// Leaves the key without an owner. The caller holds Exclusive on it.
void end_ownership(const RecordName& name, StoredRecord record, Ending ending,
                   const HistoryWriter& history);

// Whether the key still belongs to the owner who released it. If not, there is nothing to do.
bool is_still_owned(const Assertion& released);

void store_release(const Assertion& released);

// For a single-statement autocommit call: its commit waits for neither the disk nor a standby.
void commit_asynchronously();

// For such a call that releases a key to a waiter. The release becomes visible before it is on the
// disk, so the waiter's acquire is not held up by it, and one flush covers both. The client still
// gets its answer only after that flush. Does nothing if commits wait for a standby.
void share_flush_with_waiter();

}  // namespace fence

#endif
