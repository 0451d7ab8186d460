// What Fence's locks are of, in the server's lock table (shown by pg_locks as advisory, told apart
// by objsubid). pg_advisory_* functions cannot reach them.
#ifndef FENCE_PG_EXT_LOCK_TAGS_H
#define FENCE_PG_EXT_LOCK_TAGS_H

#include "core/state/ownership.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"

namespace fence {

// The last field of the lock tag. 1 and 2 are the server's own advisory locks, 4 to
// 16 are used by a well-known extension; above 0x7fff pg_locks shows them negative.
constexpr uint16 tag_key = 0x4fe1;
constexpr uint16 tag_claimant = 0x4fe2;
constexpr uint16 tag_claim_queue = 0x4fe3;
constexpr uint16 tag_domain = 0x4fe4;
constexpr uint16 tag_queue = 0x4fe5;
constexpr uint16 tag_waiter = 0x4fe6;

// Of the key. AccessShare: a transaction has asserted it (blocks nobody here). Share:
// a commit, or the end of a bare call, is under way. Exclusive: a claim is.
LOCKTAG key_tag(uint64_t hash);
// Of (key, epoch, writer). AccessShare: asserted by that claimant. Exclusive: an append
// of that claimant that compares the end of the log, a trim or a change of a value.
LOCKTAG claimant_tag(uint64_t hash, const Claimant& claimant);
// Of who writes without an epoch. Exclusive: such a writer. Share: a writer who states one,
// where the mode takes both; neither sees what the other has not committed.
LOCKTAG unfenced_tag(uint64_t hash);
// Of the key. Exclusive: claims, and what takes their locks, one after another.
LOCKTAG claim_queue_tag(uint64_t hash);
// Of all keys of the database, for transactions that have asserted more of them than the lock
// table should hold. Share: Share on every key, against claims. RowExclusive: a claim, or what
// takes its locks, of some key.
LOCKTAG domain_tag();
// The same against trims. RowExclusive: the commit of a trim. Share: a commit of very many keys.
// ShareRowExclusive: both.
LOCKTAG trims_tag();
// AccessShare: a transaction has asserted keys of which pg_locks does not say which.
LOCKTAG many_tag();
// Exclusive: this home begins another life (see life.h).
LOCKTAG life_tag();
// AccessShare: a session waits for a delegation, of whatever key.
LOCKTAG any_waiter_tag();
// Of all delegations of the database. RowExclusive: one is granted, renewed or given back. Share:
// many are renewed. Exclusive: where their effects are changes.
LOCKTAG renewals_tag();
// Exclusive: a longer lease than before is noted for a scope.
LOCKTAG leases_tag();
// Of all delegations of a holder. Exclusive: they are renewed, or very many of them given back.
LOCKTAG holder_tag(const WriterHash& holder);
// Of a record lock. Exclusive: the first of those who ask for it; the server serves the others in
// the order in which they came.
LOCKTAG queue_tag(uint64_t hash);
// Of a record lock. AccessShare: somebody waits for it.
LOCKTAG waiter_tag(uint64_t hash);
// The hash that stands in the claimant's tag.
uint64_t claimant_hash(uint64_t hash, const Claimant& claimant);

}  // namespace fence

#endif
