// What fence_renew shares with a repeated campaign.
#ifndef FENCE_PG_EXT_LEASE_CALLS_H
#define FENCE_PG_EXT_LEASE_CALLS_H

#include "core/state/mode.h"
#include "pg_ext/call/arguments.h"

namespace fence {

struct Renewal {
  int64_t remaining_ms;
  bool must_flush;
};

// Asserts the key and has the commit extend its lease. Refuses unless the caller is the owner.
Renewal renew_lease(const OwnerCall& call, Mode mode, int64_t lease_ms);

}  // namespace fence

#endif
