#include "client/src/shard/assignments.h"

namespace fence {
inline namespace client {

std::vector<std::optional<Route>> read_assignments(Pool* pool, const std::string& space) {
  const std::string sql =
      "SELECT epoch, CASE remaining_ms WHEN 0 THEN NULL ELSE address END FROM " +
      pool->qualified("shard_assignments") + " WHERE space = $1 ORDER BY shard";
  std::vector<std::optional<Route>> routes;
  for (const Values& row : pool->run({sql, {space}}, Effect::none).rows) {
    const int shard = static_cast<int>(routes.size());
    routes.push_back(row[1].is_null()
                         ? std::nullopt
                         : std::optional(Route{{shard, row[0].integer()}, row[1].text()}));
  }
  if (routes.empty()) {
    local_error(
        Code::configuration,
        "there is no shard space " + space +
            " that this role may see; hint: an administrator calls shard_space_create, binds a "
            "namespace to it by fence_namespace_set, and grants the role that namespace")
        .raise();
  }
  return routes;
}

}  // namespace client
}  // namespace fence
