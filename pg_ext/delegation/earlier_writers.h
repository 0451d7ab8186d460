// Sessions that hold up who has, or wants, a record lock: those that wait for their clients are
// ended.
#ifndef FENCE_PG_EXT_EARLIER_WRITERS_H
#define FENCE_PG_EXT_EARLIER_WRITERS_H

#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"
#include "pg_ext/state/lock_holder.h"

namespace fence {

// Transactions that have asserted the key under another tenure (see tenure_of), be it of the same
// holder: ends each that has waited for its client for fence.evict_after, and waits for that until
// the deadline (see clock.h) at most. Not for one that is at work, nor for a superuser's that the
// caller may not end.
void end_earlier_writers(const RecordName& name, const Claimant& tenure, int64_t deadline);

// The same for who has the key, and also waits for those at work. It ends when he has lost the key:
// his successor then waits for him.
void outlast_earlier_writers(const RecordName& name, const Claimant& tenure, const Holding& by,
                             int64_t deadline);

// The same of who holds a lock that Exclusive has to wait for: a call about record locks whose
// client has not read the answer to the end. He is watched from one call to another, so that who
// does not wait can end him, too.
void end_idle_blockers(const LOCKTAG& tag, int64_t deadline);

}  // namespace fence

#endif
