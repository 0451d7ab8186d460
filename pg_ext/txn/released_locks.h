// Delegations and keys that a transaction gives back.
#ifndef FENCE_PG_EXT_RELEASED_LOCKS_H
#define FENCE_PG_EXT_RELEASED_LOCKS_H

#include "pg_ext/txn/assertions.h"

namespace fence {

// Stores it, after lock_and_check(). One that somebody else has got meanwhile is left alone.
void give_back(const Assertions& released, const Assertions& asserted);

// When that is committed and others see it.
void wake_for(const Assertions& released);

// Commits under a delegation that wait for no flush (synchronous_commit = off). They must not
// vanish once another holder goes by them, so his grant flushes the log, and only where there are
// any.

// Does this session ask for no flush?
bool commits_unflushed();

// When a transaction commits, after lock_and_check(): notes with the delegations that it is one of
// these. That takes the first one of a tenure only. Where it cannot be noted at once the commit is
// flushed.
void note_unflushed(const Assertions& asserted);

}  // namespace fence

#endif
