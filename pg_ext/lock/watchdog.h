// Watches other transactions while this session cannot: during a lock wait, which returns only when
// the lock is granted, and between its own statements. A timer looks at them, and terminates one
// that has been idle for fence.evict_after.
#ifndef FENCE_PG_EXT_WATCHDOG_H
#define FENCE_PG_EXT_WATCHDOG_H

#include "pg_ext/lock/claim_wait.h"

namespace fence {

// Watches the claimant of the key that this session is about to wait for in the lock manager, and
// runs the deadlock detector early if that claimant is blocked too. unwatch_claimant() must follow,
// also after an error.
void watch_claimant(const RecordName& name, const VirtualTransactionId& id, Waiting waiting);
void unwatch_claimant();

// The timer cannot read locks, so it evicts nobody until this has read the watched claimant's
// deadline, and afterwards only if the claimant has been idle since before that reading. Returns
// the time (see clock.h) until which the claimant is spared.
int64_t read_claimants_deadline();

// After a deadlock that another session should end. Delays the next early check until the server's
// own check has run in the other sessions. Returns false if it has done so already during this wait
// of the claimant.
bool postpone_deadlock_check();

// Whether that transaction waits for a lock.
bool is_blocked(const VirtualTransactionId& id);

// Whether the takeover has committed, or is this transaction's own.
enum class TakeoverState : unsigned char { committed, uncommitted };

// Evicts those transactions of earlier owners that are due, without waiting. The others may yet
// freeze with row locks that the new owner needs, and are watched until they end. A signal handler
// cannot read locks, so that includes one that rolls back to a savepoint before its assertion.
void watch_earlier_owners(const RecordName& name, const Holders& earlier, TakeoverState takeover);

// At the end of each transaction, and at the rollback of a savepoint. A takeover that is rolled
// back leaves the earlier owner in place, so its transactions are no longer watched.
void watchdog_commit();
void watchdog_rollback(SubTransactionId savepoint = TopSubTransactionId);

}  // namespace fence

#endif
