// The renewals and releases of keys that a commit stores, after lock_and_check().
#ifndef FENCE_PG_EXT_LEASE_CHANGES_H
#define FENCE_PG_EXT_LEASE_CHANGES_H

#include "pg_ext/txn/assertions.h"

namespace fence {

// Extends the lease of an assertion that has renew_ms.
void store_renewal(const Assertion& renewed);

// Whether the key still belongs to the owner who released it. If not, there is nothing to do.
bool is_still_owned(const Assertion& released);

void store_release(const Assertion& released);

}  // namespace fence

#endif
