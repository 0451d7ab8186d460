// A namespace is bound to a shard space: what was recorded of its keys before.
#ifndef FENCE_PG_EXT_SHARD_BINDING_H
#define FENCE_PG_EXT_SHARD_BINDING_H

#include <string_view>

namespace fence {

// Each shard's epoch comes to lie above those of all records of its keys in the namespace, and
// above the floor of that: the owner of a shard could not claim its keys else. One scan of the
// namespace. The caller holds Exclusive on the space, and the rules of namespaces.
void mint_past_records(std::string_view ns, std::string_view space);

// The same for a namespace that is bound to it, of which only the floor has risen to that.
void mint_past_floor(std::string_view ns, std::string_view space, int64_t floor);

// Makes the space as new, after fence_test_reset has removed its shards and executors.
void restart_space(std::string_view space);

}  // namespace fence

#endif
