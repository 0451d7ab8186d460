// The leases of keys: fence_internal.lease.
#ifndef FENCE_PG_EXT_LEASE_STORE_H
#define FENCE_PG_EXT_LEASE_STORE_H

#include "core/lease/lease.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"

namespace fence {

struct StoredLease {
  KeyLease lease;
  ItemPointerData row{};  // not valid: the key has none
};

// What is committed now, or this transaction's own, whatever the snapshot.
StoredLease read_lease(const RecordName& name);

// A row of the table, as a scan found it. The name's bytes stand in the row.
StoredLease lease_of(TupleTableSlot* row);
RecordName lease_name_of(TupleTableSlot* row);

// A lease that Citus has brought from another node has a deadline of that node's clock. By this
// clock it runs its full length from when the node first noticed its present shards. Call it after
// reading the lease.
LeaseClock count_from_arrival(LeaseClock clock);

// The caller holds Exclusive on the key, or Share on the key and Exclusive on its lease_tag.
void write_lease(const RecordName& name, const StoredLease& stored);

// The caller holds Exclusive on the key.
void remove_lease(const RecordName& name);

}  // namespace fence

#endif
