// Ownership of one key for the length of a scope: acquired, renewed in the background, released.
#ifndef FENCE_OWNER_H
#define FENCE_OWNER_H

#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "fence/log.h"

namespace fence {
inline namespace client {

class OwnerState;

struct OwnerOptions {
  // How long other callers are kept out after each renewal: 100 ms to 24 h.
  Duration lease{30000};
  // Called once, by a thread of the library, with what Owner::loss() returns. A renewal that hangs
  // does not delay it. Not called for a release.
  std::function<void(const Error&)> on_lost;
  // Told of failures that are retried or cannot be thrown, and of what on_lost throws. From any
  // thread.
  std::function<void(const std::exception&)> on_error;
};

// Renews when a third of the lease has passed. The key is lost, for good, when
//   - the database refuses a renewal or a write, or the log latches for another reason; or
//   - only a quarter of the lease is left, because renewals fail or the work has stalled. That
//     quarter is the time to stop work that the database cannot fence, before another caller can
//     acquire the key.
// The lease is counted on CLOCK_BOOTTIME, from when the last successful request was sent.
class Owner {
 public:
  // Session::acquire (session.h) on a session of its own, for this one key. wait: 0 to 24 h, or
  // none for no limit. It also waits for an Owner that this thread got from the same call, which
  // another thread may have by now.
  // A stall, a loss, an outage and a long wait are logged to standard error, unless on_error is
  // set.
  static Owner acquire(const Database& database, const std::string& ns, const std::string& key,
                       OwnerOptions options = {}, std::optional<Duration> wait = std::nullopt);
  // The same, but returns none instead of throwing ZF016, and by default does not wait.
  static std::optional<Owner> try_acquire(const Database& database, const std::string& ns,
                                          const std::string& key, OwnerOptions options = {},
                                          Duration wait = {});
  // Both with the max_stall of a Session.
  static Owner acquire(const Database& database, const std::string& ns, const std::string& key,
                       OwnerOptions options, std::optional<Duration> wait,
                       std::optional<Duration> max_stall);
  static std::optional<Owner> try_acquire(const Database& database, const std::string& ns,
                                          const std::string& key, OwnerOptions options,
                                          Duration wait, std::optional<Duration> max_stall);

  Owner(Owner&&) noexcept = default;
  // Releases the key that this owner had before.
  Owner& operator=(Owner&& other) noexcept;
  // Calls release(), and passes its error to on_error.
  ~Owner();

  // The writer is a secret. It is new for each ownership, except after a claim under a shard.
  int64_t epoch() const;
  const std::string& writer() const;

  // The key's log and values under this ownership. It latches when the key is lost or released.
  Log log() const;
  // Log::transact: for rows of protected tables. On SQLite it blocks renewals, so keep it well
  // below a third of the lease.
  void transact(const Work& work) const { log().transact(work); }

  // Records the run of Session::once or acquire_if_due as done, if this transaction commits. Call
  // it inside the job's last transact(). ProgrammingError for an owner that has no schedule.
  void finish(Transaction& transaction) const;
  // The same in a transaction of its own.
  void finish() const;

  // Restarts the clock of max_stall, and sends nothing. So do the acquire, the start and the commit
  // of transact(), a commit of the log's entries, and any time in wait_for_loss(). After a stall it
  // comes too late.
  void progress() const;

  // Why the key is no longer owned: the refusal, or a Refused without a code if the lease is about
  // to expire, the work has stalled, max_hold is over or it was released. None while it is owned.
  // Sends nothing.
  std::optional<Error> loss() const;
  // Waits up to timeout (0 to 24 h, else ProgrammingError) for a loss, and returns loss().
  std::optional<Error> wait_for_loss(Duration timeout) const;
  // The least time until the lease expires. 0 once it may have, or is known to have ended.
  Duration remaining() const;

  // Stops renewing, latches the log without committing its buffer, and gives the key up. Returns
  // false if the database no longer knew this owner, and on every later call. If it throws for lack
  // of an answer, the session keeps trying; without a Session, the Database's next acquire does.
  bool release();

 private:
  friend class Campaign;
  explicit Owner(std::shared_ptr<OwnerState> state) : state_(std::move(state)) {}

  std::shared_ptr<OwnerState> state_;
};

}  // namespace client
}  // namespace fence

#endif
