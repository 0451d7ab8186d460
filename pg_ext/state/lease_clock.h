// The clock of leases on keys: fence_internal.life_began. It starts again with each incarnation
// (life.h), since a crash or failover may lose renewals.
#ifndef FENCE_PG_EXT_LEASE_CLOCK_H
#define FENCE_PG_EXT_LEASE_CLOCK_H

#include <cstdint>

#include "core/lease/lease.h"

namespace fence {

// Notes the start if nobody has yet.
LeaseClock begin_lease_clock();
// Changes nothing: if nobody has noted the start yet, it is now.
LeaseClock find_lease_clock();
// For views, so that leases run out although nobody writes. It notes the start only if that needs
// no wait and raises no error. A query that cannot write estimates it by the wall clock, so no call
// may decide by this.
LeaseClock try_begin_lease_clock();

// When the clock started (see clock.h), or 0 if that is not noted.
int64_t noted_start_ms();
// The same, but notes the current time if there is none. The caller holds life_tag().
int64_t note_start();
// Removes the note, under the same lock.
void forget_start();

}  // namespace fence

#endif
