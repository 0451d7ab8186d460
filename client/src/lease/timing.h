// The timers of a session, which all clients share: see docs/internals/client-protocol.md.
#ifndef FENCE_CLIENT_TIMING_H
#define FENCE_CLIENT_TIMING_H

#include <algorithm>
#include <chrono>

namespace fence {
inline namespace client {

using Duration = std::chrono::milliseconds;

constexpr size_t renewal_batch = 2000;  // keys in one statement
constexpr Duration release_deadline{2000};
constexpr Duration release_pause{200};

constexpr Duration longest_poll_pause{500};
constexpr Duration eager_poll_pause{100};  // for each key that the session waits for
constexpr Duration eager_wait{5000};
constexpr Duration long_wait{5000};  // after which a wait is logged

constexpr Duration queue_notice{1000};  // after which a wait behind other calls is logged
constexpr Duration idle_limit{5000};
constexpr Duration ping_after{10000};
constexpr Duration ping_deadline{1000};
constexpr Duration growth_pause{5000};

// These two count from when the last successful renewal was sent.
constexpr Duration renewal_interval(Duration lease) { return lease / 3; }
constexpr Duration loss_after(Duration lease) { return lease * 3 / 4; }

constexpr Duration renewal_deadline(Duration lease) { return std::max(lease / 5, Duration(200)); }
constexpr Duration renewal_pause(Duration lease) { return std::min(lease / 20, Duration(500)); }

constexpr Duration call_deadline(Duration lease) {
  return std::clamp(lease * 2 / 5, Duration(5000), Duration(30000));
}

constexpr Duration growth_pause_after_break(Duration lease) { return 2 * call_deadline(lease); }

// Logins that are refused for this long end a wait: some programs get a new password only by a
// restart.
constexpr Duration refusal_limit(Duration lease) { return lease * 10; }

// Both count from the start of an outage.
constexpr Duration next_reminder(Duration previous) {
  return std::clamp<Duration>(previous * 3, Duration(10000), previous + std::chrono::hours(1));
}

}  // namespace client
}  // namespace fence

#endif
