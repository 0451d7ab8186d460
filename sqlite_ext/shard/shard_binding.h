// A namespace comes to a shard space, or loses epochs in one.
#ifndef FENCE_SQLITE_EXT_SHARD_BINDING_H
#define FENCE_SQLITE_EXT_SHARD_BINDING_H

#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/state/namespace_store.h"

namespace fence {

// Mints the shards of the space past the records that the namespace has and past its floor, so that
// their owners can claim its keys. Under main's write lock. ZF012 where there is no such space.
bool mint_past_records(Connection* connection, const NamespaceState& state, std::string_view ns,
                       std::string_view space, Failure* failure) noexcept;

// The same for a namespace that is bound, of which only the floor has risen.
bool mint_past_floor(Connection* connection, const NamespaceState& state,
                     Failure* failure) noexcept;

}  // namespace fence

#endif
