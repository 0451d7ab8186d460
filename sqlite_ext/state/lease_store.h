// fence_lease_v1 has the newest lease of each key.
#ifndef FENCE_SQLITE_EXT_LEASE_STORE_H
#define FENCE_SQLITE_EXT_LEASE_STORE_H

#include "core/lease/lease.h"
#include "sqlite_ext/state/log_store.h"

namespace fence {

// It is unknown if the key has no row. It fails with ZF019 if the lease of the current epoch is
// damaged.
Maybe<KeyLease> read_key_lease(Call& call, const LogName& name, const LogState& log);

void store_key_lease(Call& call, const LogName& name, const SealKey& seal_key,
                     const KeyLease& lease, bool replaces);

// Deletes the row, if there is one, of a key that has lost its owner: fence_leases reads all rows.
void drop_key_lease(Call& call, const LogName& name);

// Reads the clock of leases as LeaseState does, beside which it is defined.
LeaseClock read_lease_clock(Call& call);

// Takes the columns of Sql::read_lease, and returns whether the row is sound.
bool take_key_lease(const Row& row, const SealKey& seal_key, const LogName& name, KeyLease& lease);

}  // namespace fence

#endif
