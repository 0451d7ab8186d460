#include "client/src/open_logs.h"

#include "client/src/oplog/log_state.h"

namespace fence {
inline namespace client {

std::shared_ptr<LogState> OpenLogs::share(const std::shared_ptr<LogState>& fresh,
                                          const LogState* latched) {
  const std::lock_guard lock(mutex_);
  std::weak_ptr<LogState>& place = logs_[{fresh->ns, fresh->key, fresh->epoch}];
  if (auto listed = place.lock(); listed && listed.get() != latched) {
    return listed;
  }
  place = fresh;
  return fresh;
}

void OpenLogs::forget(const LogState& gone) {
  const std::lock_guard lock(mutex_);
  const auto place = logs_.find(std::tie(gone.ns, gone.key, gone.epoch));
  if (place != logs_.end() && place->second.expired()) {
    logs_.erase(place);
  }
}

}  // namespace client
}  // namespace fence
