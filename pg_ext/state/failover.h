// What a term does about commits that it may have missed: it mints epochs above them and waits
// their leases out. Not for a standby.
#ifndef FENCE_PG_EXT_FAILOVER_H
#define FENCE_PG_EXT_FAILOVER_H

#include <cstdint>

namespace fence {

// Whether commits may have been lost at any time since Fence was installed.
bool may_have_lost_commits();

// No epoch that an earlier term minted is above it. -1 where all of them are stored here.
int64_t lost_epoch_floor();

// For how long a lease of at most longest_ms that this server never received may still run, within
// fence.failover_wait. margin_ms is added to a wait that is not 0.
int64_t missed_lease_ms(int64_t longest_ms, int64_t margin_ms = 0);

}  // namespace fence

#endif
