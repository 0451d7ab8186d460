#include "client/src/ring.h"

#include "core/delegation/membership.h"

namespace fence {
inline namespace client {

std::string home_among(const std::vector<std::string>& homes, const std::string& scope,
                       const std::string& key) {
  std::vector<std::string_view> names(homes.begin(), homes.end());
  const int count = static_cast<int>(names.size());
  std::string room(packed_room(count), '\0');
  return std::string(home_of(pack_names(names.data(), count, room.data()), scope, key));
}

}  // namespace client
}  // namespace fence
