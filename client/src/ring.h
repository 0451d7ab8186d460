// Where a key belongs, by the very code that the extensions run (core/).
#ifndef FENCE_CLIENT_RING_H
#define FENCE_CLIENT_RING_H

#include <string>
#include <vector>

namespace fence {
inline namespace client {

// The name of the key's home among homes, each of 1 to 255 bytes; empty where there are none.
std::string home_among(const std::vector<std::string>& homes, const std::string& scope,
                       const std::string& key);

}  // namespace client
}  // namespace fence

#endif
