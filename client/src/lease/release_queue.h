// Releases and resignations that are still to be sent. Any session of the Database sends them.
#ifndef FENCE_CLIENT_RELEASE_QUEUE_H
#define FENCE_CLIENT_RELEASE_QUEUE_H

#include <deque>
#include <mutex>
#include <vector>

#include "client/src/connection.h"

namespace fence {
inline namespace client {

struct Release {
  Statement statement;  // its first two values are the namespace and the key
  std::string writer;
  Instant expiry;  // of the lease or the place in line, after which it is needless
};

class ReleaseQueue {
 public:
  void add(const std::vector<Release>& releases) {
    const std::lock_guard lock(mutex_);
    releases_.insert(releases_.end(), releases.begin(), releases.end());
  }

  // The oldest ones that have not expired.
  std::vector<Release> take(size_t most) {
    const std::lock_guard lock(mutex_);
    std::vector<Release> taken;
    for (; taken.size() < most && !releases_.empty(); releases_.pop_front()) {
      if (now() < releases_.front().expiry) {
        taken.push_back(std::move(releases_.front()));
      }
    }
    return taken;
  }

 private:
  std::mutex mutex_;
  std::deque<Release> releases_;
};

}  // namespace client
}  // namespace fence

#endif
