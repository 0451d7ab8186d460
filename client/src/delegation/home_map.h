// Which of a holder's databases arbitrates a key.
#ifndef FENCE_CLIENT_HOME_MAP_H
#define FENCE_CLIENT_HOME_MAP_H

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/src/pool.h"

namespace fence {
inline namespace client {

class HomeMap {
 public:
  // Asks each database for its membership, and goes by the newest. One that does not answer stays
  // in the ring. Refused (membership_epoch) where none is in force or two homes differ: there is no
  // smaller ring then.
  explicit HomeMap(const std::vector<std::shared_ptr<Pool>>& databases);

  int64_t epoch() const noexcept { return epoch_; }

  // The place of the key's home among the databases. ConnectionError: it may be one that did not
  // answer; Refused (not_home): it is none of them.
  size_t home_of(const std::string& scope, const std::string& key) const;

 private:
  int64_t epoch_ = -1;
  std::vector<std::string> homes_;
  std::map<std::string, size_t> places_;
  std::optional<Error> unreached_;
};

}  // namespace client
}  // namespace fence

#endif
