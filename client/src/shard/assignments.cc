#include "client/src/shard/assignments.h"

namespace fence {
inline namespace client {

std::vector<std::optional<Route>> read_assignments(Pool* pool, const std::string& space) {
  const std::string sql =
      "SELECT epoch, CASE remaining_ms WHEN 0 THEN NULL ELSE address END FROM " +
      pool->qualified("shard_assignments") + " WHERE space = $1 ORDER BY shard";
  std::vector<std::optional<Route>> routes;
  for (const Values& row : pool->run(pool->on_primary({sql, {space}}), Effect::none).rows) {
    const int shard = static_cast<int>(routes.size());
    routes.push_back(row[1].is_null()
                         ? std::nullopt
                         : std::optional(Route{{shard, row[0].integer()}, row[1].text()}));
  }
  if (routes.empty()) {
    local_error(Code::configuration,
                "shard space " + space +
                    " does not exist or is not visible to this role; hint: ask an administrator to "
                    "create it with shard_space_create, bind a namespace to it with "
                    "fence_namespace_set, and grant that namespace to the role")
        .raise();
  }
  return routes;
}

}  // namespace client
}  // namespace fence
