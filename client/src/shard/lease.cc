#include "client/src/shard/lease.h"

namespace fence {
inline namespace client {

bool Lease::apply(const Json& answer, Instant sent, Instant received) {
  const std::pair version(answer["incarnation"].number().value(),
                          answer["revision"].number().value());
  // A database that was set back answers lower ones for good: it is believed after the lapse.
  if (version < version_ && sent <= std::max(deadline_, received_)) {
    return false;
  }
  version_ = version;
  received_ = received;
  granted_ = Duration(answer["remaining_ms"].number().value());
  deadline_ = std::max(deadline_, sent + granted_);
  epochs_.clear();
  for (const Json& shard : answer["shards"].elements()) {
    epochs_.emplace(shard["shard"].number().value(), shard["epoch"].number().value());
  }
  revoked_.clear();
  for (const Json& shard : answer["revoke"].elements()) {
    revoked_.emplace(shard["shard"].number().value());
  }
  return true;
}

void Lease::forget(int shard, int64_t epoch) {
  if (const auto found = epochs_.find(shard); found != epochs_.end() && found->second == epoch) {
    epochs_.erase(found);
    revoked_.erase(shard);
  }
}

}  // namespace client
}  // namespace fence
