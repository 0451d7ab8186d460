#include "fence/retry.h"

#include <random>

#include "client/src/access.h"
#include "client/src/attempts.h"
#include "client/src/oplog/log_state.h"

namespace fence {
inline namespace client {

Duration pause_after(int failures, const Backoff& backoff) {
  const Duration longest = std::clamp(backoff.longest, Duration(1), longest_wait);
  const Duration first = std::clamp(backoff.first, Duration(1), longest);
  const Duration pause = std::min(first * (int64_t{1} << std::min(failures - 1, 30)), longest);
  return pause + Duration(std::random_device()() % (pause.count() / 2 + 1));
}

void retry(const std::function<void()>& work, const Backoff& backoff) {
  attempt(backoff, work, [](const Error& error) { return error.transient(); });
}

void retry(const Log& log, const std::function<void()>& work,
           const std::function<void(const std::exception&)>& record, const Backoff& backoff) {
  for (int failures = 1;; ++failures) {
    log.require_open();
    try {
      return work();
    } catch (const std::exception& failure) {
      const auto* error = dynamic_cast<const Error*>(&failure);
      if (error != nullptr && !error->transient()) {
        throw;
      }
      if (error == nullptr && record && !log.latch()) {
        record(failure);
      }
      log.require_open();
      if (failures >= backoff.attempts) {
        throw;
      }
    }
    Access::state(log)->wait(now() + pause_after(failures, backoff), [] { return false; });
  }
}

}  // namespace client
}  // namespace fence
