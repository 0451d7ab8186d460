// The part of delegations in a commit. txn/feature_hooks.h describes each function.
#ifndef FENCE_PG_EXT_DELEGATION_COMMIT_H
#define FENCE_PG_EXT_DELEGATION_COMMIT_H

#include "core/delegation/delegation.h"
#include "pg_ext/txn/assertions.h"

namespace fence {

Refusal recheck_delegation(const RecordName& name, const Holding& by);
void release_delegation(const Assertion& one, const Assertions& asserted, int count);
bool note_unflushed_delegation(const Assertion& one, bool locked);

}  // namespace fence

#endif
