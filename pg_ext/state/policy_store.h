// The policy of the database: fence_internal.policy.
#ifndef FENCE_PG_EXT_POLICY_STORE_H
#define FENCE_PG_EXT_POLICY_STORE_H

#include "core/state/policy.h"

namespace fence {

// The policy, as of the last invalidation message that the session has read.
bool under_quorum();

// Tells the other sessions. Policy quorum waits for the commits in progress, so that none that went
// by policy local comes after it.
void write_policy(Policy policy);

}  // namespace fence

#endif
