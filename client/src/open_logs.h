// The handles that a writer has open. Two for one key and epoch would hand out the same idx.
#ifndef FENCE_CLIENT_OPEN_LOGS_H
#define FENCE_CLIENT_OPEN_LOGS_H

#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <tuple>

namespace fence {
inline namespace client {

class LogState;

class OpenLogs {
 public:
  // The handle that is listed under the name and epoch of fresh; or fresh itself, which then takes
  // the place of a missing one or of `latched`.
  std::shared_ptr<LogState> share(const std::shared_ptr<LogState>& fresh, const LogState* latched);
  // For the destructor of a handle. A successor under its name stays.
  void forget(const LogState& gone);

 private:
  std::mutex mutex_;
  std::map<std::tuple<std::string, std::string, int64_t>, std::weak_ptr<LogState>, std::less<>>
      logs_;
};

}  // namespace client
}  // namespace fence

#endif
