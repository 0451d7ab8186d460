// Sessions that hold up who has, or wants, a record lock: those that wait for their clients are
// ended.
#ifndef FENCE_PG_EXT_EARLIER_WRITERS_H
#define FENCE_PG_EXT_EARLIER_WRITERS_H

#include "core/writer.h"
#include "pg_ext/record_name.h"
#include "pg_ext/server.h"

namespace fence {

// What is done about a session that is at work.
enum class AtWork : unsigned char { leave, wait_for };

// Transactions that have asserted the key for others than the holder: ends each that has waited for
// its client for fence.evict_after, and waits for that until the deadline (see clock.h) at most.
// Not for a superuser's that the caller may not end.
void end_earlier_writers(const RecordName& name, const WriterHash& holder, AtWork at_work,
                         int64_t deadline);

// The same of who holds a lock that Exclusive has to wait for: a call about record locks whose
// client has not read the answer to the end. He is watched from one call to another, so that who
// does not wait can end him, too.
void end_idle_blockers(const LOCKTAG& tag, int64_t deadline);

}  // namespace fence

#endif
