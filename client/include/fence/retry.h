// Trying again: a bounded number of times, with pauses that grow, and never after a refusal.
#ifndef FENCE_RETRY_H
#define FENCE_RETRY_H

#include <chrono>
#include <exception>
#include <functional>

namespace fence {
inline namespace client {

class Log;

using Duration = std::chrono::milliseconds;

// The pause doubles from first to longest; up to half as much again is added at random, so that
// processes which failed together do not come back together.
struct Backoff {
  int attempts = 8;  // the first one included; there always is one
  Duration first{20};
  Duration longest{2000};
};

// Calls work until it returns, again after each Error that is transient(). Anything else that it
// throws, and the failure of the last attempt, is passed on. Keep Log::add() outside of it: entries
// stay buffered when their commit fails.
void retry(const std::function<void()>& work, const Backoff& backoff = {});

// The same for work on behalf of a log, which is also repeated after exceptions of your own.
// record is told of each such failure, to append it; what it throws ends the retries. No attempt
// begins once the log is latched, also where that happened during the pause or the refusal was
// swallowed: the latch's error is thrown then.
void retry(const Log& log, const std::function<void()>& work,
           const std::function<void(const std::exception&)>& record, const Backoff& backoff = {});

}  // namespace client
}  // namespace fence

#endif
