// The commit under policy quorum: a change of ownership is acknowledged only when the synchronous
// standbys have flushed it.
#ifndef FENCE_PG_EXT_QUORUM_H
#define FENCE_PG_EXT_QUORUM_H

#include "core/state/policy.h"

namespace fence {

// For every call whose success says who owns something, or until when, even if it found its work
// done. Under quorum, ZF012 if no synchronous standby is configured.
void note_ownership_change();

// A change to either policy waits for the standbys. Only that to local is possible without any.
void note_policy_change(Policy wanted);

// Before the commit, after its checks.
void prepare_quorum();

// After the commit, which has waited for the standbys, or the rollback. Raises nothing.
void finish_quorum(bool committed);

}  // namespace fence

#endif
