// The time from a failure of a session until nothing fails any more, and what is logged of it.
#ifndef FENCE_CLIENT_OUTAGE_H
#define FENCE_CLIENT_OUTAGE_H

#include <mutex>
#include <optional>
#include <set>
#include <string>

#include "client/src/clock.h"

namespace fence {
inline namespace client {

struct OutageEvent {
  const char* name;  // outage, outage-continues or outage-ended
  std::string label;
  std::string host;  // the last that was connected; may be empty
  Duration duration;
  std::string code;  // may be empty
  std::string message;
};

class Outage {
 public:
  // What can fail and is then repeated, by any address of its own: a campaign, the renewals, or
  // the queued releases.
  using Task = const void*;

  explicit Outage(std::string label) : label_(std::move(label)) {}

  // Each returns the event that is due, if any.
  std::optional<OutageEvent> note_failure(Task task, const std::exception& error,
                                          const std::string& host, Instant time = now());
  // The task has succeeded, or else is not repeated any more. If all that failed has only given up,
  // the outage lasts until something succeeds.
  std::optional<OutageEvent> note_end(Task task, bool succeeded, const std::string& host,
                                      Instant time = now());

  // Lets one waiter retry in each pause, so that many waiters connect no more often than one.
  bool admits_retry(Duration pause);

 private:
  const std::string label_;
  std::mutex mutex_;
  std::optional<Instant> began_;
  std::optional<Instant> last_retry_;  // none if something has succeeded since the last failure
  Duration reminder_{};                // from began_
  std::set<Task> failing_;
  std::set<std::string> kinds_;  // of the errors that were logged
};

}  // namespace client
}  // namespace fence

#endif
