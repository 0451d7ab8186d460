// What an executor knows of its lease, from answers that may come late and out of order. Time is an
// argument.
#ifndef FENCE_CLIENT_LEASE_H
#define FENCE_CLIENT_LEASE_H

#include <map>
#include <set>
#include <utility>

#include "client/src/clock.h"
#include "client/src/json.h"

namespace fence {
inline namespace client {

class Lease {
 public:
  // Takes an answer of executor_register or executor_renew to a call that was sent at that time.
  // False, and nothing changes: it is older than the one before.
  bool apply(const Json& answer, Instant sent, Instant received);
  // The database does not know it any more.
  void end() noexcept { deadline_ = Instant(); }

  bool is_alive(Instant at) const noexcept { return at < deadline_; }
  Instant deadline() const noexcept { return deadline_; }
  Instant renewal() const noexcept { return deadline_ - granted_ + granted_ / 3; }
  int64_t revision() const noexcept { return version_.second; }
  Duration granted() const noexcept { return granted_; }

  // Of the last answer: the epoch of each shard, and which of them are asked back.
  const std::map<int, int64_t>& epochs() const noexcept { return epochs_; }
  const std::set<int>& revoked() const noexcept { return revoked_; }
  // It was released, at that epoch.
  void forget(int shard, int64_t epoch);

 private:
  std::pair<int64_t, int64_t> version_;  // incarnation, revision
  Instant received_;                     // the last answer
  Instant deadline_;
  Duration granted_{0};
  std::map<int, int64_t> epochs_;
  std::set<int> revoked_;
};

}  // namespace client
}  // namespace fence

#endif
