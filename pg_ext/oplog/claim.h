// What fence_acquire shares with a claim at a chosen epoch.
#ifndef FENCE_PG_EXT_CLAIM_H
#define FENCE_PG_EXT_CLAIM_H

#include "core/oplog/append.h"
#include "pg_ext/state/record_store.h"

namespace fence {

// What a claim returns.
LastIdx last_of(const LogEnd& end);

// Stores the claimant as the owner of the key, and returns the end of its log. The caller holds
// the locks of a claim (claim_scope.h) and has read the record under them.
LastIdx begin_epoch(const RecordName& name, const Claimant& claimant, StoredRecord* record);

}  // namespace fence

#endif
