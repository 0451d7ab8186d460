// What a transaction does when it commits: locks what it has asserted and gives back, so that
// nobody takes it meanwhile, and judges a last time.
#ifndef FENCE_PG_EXT_COMMIT_H
#define FENCE_PG_EXT_COMMIT_H

#include "pg_ext/txn/assertions.h"

namespace fence {

// Beyond this number of keys a transaction takes one lock of the domain in place of one a key:
// 100,000 do not fit into the server's lock table.
constexpr int most_marked = 64;

// Who trims shuts appends out, which would store below what it trims.
bool shuts_out_appends(bool trims);

// After the locks of keys: whoever changes a rule waits for who holds this, and that is
// nobody who still waits for a key.
void settle_rules();

// Raises a refusal where the transaction may not commit. To its end nobody else takes what it has
// asserted, nor looks at what it gives back. Returns whether it holds Share of the domain, which
// covers all keys.
bool lock_and_check(const Assertions& asserted, const Assertions& released);

}  // namespace fence

#endif
