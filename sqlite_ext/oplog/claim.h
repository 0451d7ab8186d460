// Taking ownership of keys, as a transaction of its own.
#ifndef FENCE_SQLITE_EXT_CLAIM_H
#define FENCE_SQLITE_EXT_CLAIM_H

#include "sqlite_ext/engine/arguments.h"

namespace fence {

struct Connection;

// Claims count keys in one commit that is flushed to disk: all of them or none.
// last: receives one answer for each. Refused (ZF012) while a transaction is open.
bool run_claims(Connection* connection, const OwnerCall* calls, int count, LastIdx* last,
                Failure* failure) noexcept;

}  // namespace fence

#endif
