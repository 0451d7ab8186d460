// The time from a failed poll or renewal of a session until the next one that succeeds.
#ifndef FENCE_CLIENT_OUTAGE_H
#define FENCE_CLIENT_OUTAGE_H

#include <atomic>

#include "client/src/clock.h"

namespace fence {
inline namespace client {

class Outage {
 public:
  // Returns whether this failure begins one.
  bool note_failure() {
    Instant last = none;
    return last_retry_.compare_exchange_strong(last, now());
  }

  void end() { last_retry_ = none; }

  // Lets one waiter retry in each pause, so that many waiters connect no more often than one.
  bool admits_retry(Duration pause) {
    Instant last = last_retry_;
    return last == none ||
           (now() >= last + pause && last_retry_.compare_exchange_strong(last, now()));
  }

 private:
  static constexpr Instant none = Instant::max();  // there is no outage
  std::atomic<Instant> last_retry_ = none;
};

}  // namespace client
}  // namespace fence

#endif
