// The leases of keys: fence_internal.lease.
#ifndef FENCE_PG_EXT_LEASE_STORE_H
#define FENCE_PG_EXT_LEASE_STORE_H

#include "core/lease/lease.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"
#include "pg_ext/lock/claim_wait.h"

namespace fence {

struct StoredLease {
  KeyLease lease;
  ItemPointerData row{};  // not valid: the key has none
  bool settled = false;   // there is a row, and no other transaction has replaced it
};

// What is committed now, or this transaction's own, whatever the snapshot.
StoredLease read_lease(const RecordName& name);

// False if the key has no lease row, not even an uncommitted one. That answer takes one search of
// the index, where read_lease() takes two.
bool may_have_lease(const RecordName& name);

// A row of the table, as a scan found it.
StoredLease lease_of(TupleTableSlot* row);

// A lease that Citus has brought from another node has a deadline of that node's clock. By this
// clock it runs its full length from when the node first noticed its present shards. Call it after
// reading the lease.
LeaseClock count_from_arrival(LeaseClock clock);

// fence_renew_many unlocks each key once its lease is written, so that the lock table sets no
// limit. Whoever locks the key next must look for its uncommitted row. If there is one, this
// returns the name under which wait_for_open_claims() waits for it. Otherwise read the lease again,
// unless it was settled. The caller holds the locks of write_lease().
Maybe<RecordName> find_renewer(const RecordName& name, const StoredLease& stored);

// Reads the lease after any such renewer has ended, evicting an idle one. 55P03 at the deadline.
StoredLease read_lease_for_update(const RecordName& name, Waiting waiting, int64_t deadline);

// The caller holds Exclusive on the key, or Share on the key and Exclusive on its lease_tag.
void write_lease(const RecordName& name, const StoredLease& stored);

// The caller holds Exclusive on the key.
void remove_lease(const RecordName& name);

}  // namespace fence

#endif
