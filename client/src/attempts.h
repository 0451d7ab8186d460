// The one loop by which anything is tried again.
#ifndef FENCE_CLIENT_ATTEMPTS_H
#define FENCE_CLIENT_ATTEMPTS_H

#include <thread>

#include "fence/error.h"
#include "fence/retry.h"

namespace fence {
inline namespace client {

// The pause behind so many failures, 1 and up.
Duration pause_after(int failures, const Backoff& backoff);

// Returns what step returns. again(error) says whether a failure is worth another attempt.
template <typename Step, typename Again>
auto attempt(const Backoff& backoff, const Step& step, Again again) {
  for (int failures = 1;; ++failures) {
    try {
      return step();
    } catch (const Error& error) {
      if (failures >= backoff.attempts || !again(error)) {
        throw;
      }
    }
    std::this_thread::sleep_for(pause_after(failures, backoff));
  }
}

// For a step that does no harm when it is done twice.
inline bool is_unanswered(const Error& error) noexcept {
  return error.transient() || error.kind() == ErrorKind::unknown;
}

}  // namespace client
}  // namespace fence

#endif
