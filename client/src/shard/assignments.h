// Who owns the shards of a space.
#ifndef FENCE_CLIENT_ASSIGNMENTS_H
#define FENCE_CLIENT_ASSIGNMENTS_H

#include <optional>
#include <string>
#include <vector>

#include "client/src/pool.h"
#include "fence/router.h"

namespace fence {
inline namespace client {

// A route for each shard, by its number; none where it has no live owner. ProgrammingError: no such
// space.
std::vector<std::optional<Route>> read_assignments(Pool* pool, const std::string& space);

}  // namespace client
}  // namespace fence

#endif
