// Keeps the epochs of a shard space above those that a bound namespace has used, so that the owners
// of its shards can claim the namespace's keys. Call these functions under main's write lock.
#ifndef FENCE_SQLITE_EXT_SHARD_BINDING_H
#define FENCE_SQLITE_EXT_SHARD_BINDING_H

#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/state/namespace_store.h"

namespace fence {

// Mints the shards of the space past the namespace's records and past its floor. It fails with
// ZF012 if there is no such space.
void mint_past_records(Call& call, const NamespaceState& state, std::string_view ns,
                       std::string_view space);

// The same for a namespace that is bound already, and whose floor has risen.
void mint_past_floor(Call& call, const NamespaceState& state);

}  // namespace fence

#endif
