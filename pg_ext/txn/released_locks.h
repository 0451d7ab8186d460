// Delegations that a transaction gives back.
#ifndef FENCE_PG_EXT_RELEASED_LOCKS_H
#define FENCE_PG_EXT_RELEASED_LOCKS_H

#include "pg_ext/txn/assertions.h"

namespace fence {

// Stores it, after lock_and_check(). One that somebody else has got meanwhile is left alone.
void give_back(const Assertions& released, const Assertions& asserted);

// When that is committed and others see it.
void wake_for(const Assertions& released);

}  // namespace fence

#endif
