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

// The options of Owner::acquire and Owner::try_acquire.
struct OwnerOptions {
  // How long other callers are kept out after each renewal: 100 ms to 24 h.
  Duration lease{30000};
  // Called once when the key is lost, by a thread of the library, with the error of Owner::loss. A
  // renewal that hangs does not delay the call. It is not called for a release.
  std::function<void(const Error&)> on_lost;
  // Gets failures that are retried or cannot be thrown, and exceptions that on_lost throws. Any
  // thread may call it.
  std::function<void(const std::exception&)> on_error;
};

// Owns one key until it is released or destroyed. The lease is renewed in the background when a
// third of it has passed. The key is lost, for good, when
//   - the database refuses a renewal or a write, or the log latches for another reason; or
//   - only a quarter of the lease is left, because renewals fail or the work has stalled. That
//     quarter is the time to stop work that the database cannot fence, before another caller can
//     acquire the key.
// The lease is counted on CLOCK_BOOTTIME, from when the last successful request was sent.
class Owner {
 public:
  // Acquires the key as Session::acquire does, in a new session for this one key. wait is 0 to 24
  // h, or none for no limit.
  //
  // It also waits for a key that this thread got from an earlier Owner::acquire, because that Owner
  // may have moved to another thread. Stalls, losses, outages and long waits are logged to standard
  // error, unless on_error is set.
  static Owner acquire(const Database& database, const std::string& ns, const std::string& key,
                       OwnerOptions options = {}, std::optional<Duration> wait = std::nullopt);
  // Like Owner::acquire, but returns none instead of throwing ZF016, and by default does not wait.
  static std::optional<Owner> try_acquire(const Database& database, const std::string& ns,
                                          const std::string& key, OwnerOptions options = {},
                                          Duration wait = {});
  // The same, with a limit on the time without progress, as for Session::Session.
  static Owner acquire(const Database& database, const std::string& ns, const std::string& key,
                       OwnerOptions options, std::optional<Duration> wait,
                       std::optional<Duration> max_stall);
  // The same, with a limit on the time without progress, as for Session::Session.
  static std::optional<Owner> try_acquire(const Database& database, const std::string& ns,
                                          const std::string& key, OwnerOptions options,
                                          Duration wait, std::optional<Duration> max_stall);

  Owner(Owner&&) noexcept = default;
  // Releases the key that this owner had before.
  Owner& operator=(Owner&& other) noexcept;
  // Calls release(), and passes its error to on_error.
  ~Owner();

  // The number that rises with each new owner of the key.
  int64_t epoch() const;
  // The secret that identifies this owner in SQL. Pass it only as a parameter. It is new for each
  // ownership, except after a claim under a shard.
  const std::string& writer() const;

  // The key's log and values under this ownership. It latches when the key is lost or released.
  Log log() const;
  // Runs work in a transaction that has asserted the key, as Log::transact does. Use it to write
  // rows of protected tables. On SQLite it blocks renewals, so keep it well below a third of the
  // lease.
  void transact(const Work& work) const { log().transact(work); }
  auto transact(WorkWithResult auto&& work) const { return detail::transact(*this, work); }

  // Records the run of Session::once or Session::acquire_if_due as done, if this transaction
  // commits. Call it first in the job's main transact(), and let that transaction's exception leave
  // the job. Throws ProgrammingError for an owner that has no schedule.
  void finish(Transaction& transaction) const;
  // The same, in a new transaction.
  void finish() const;

  // Tells max_stall that the work goes on. It sends nothing, and does not undo a stall. These count
  // as progress too: the acquire, the start and the commit of transact(), a commit of the log's
  // entries, each entry of its restore(), and any time in wait_for_loss().
  void progress() const;

  // Why the key is no longer owned, or none while it is owned. It sends nothing. The error is the
  // database's refusal, or a Refused without a code if the lease is about to expire, the work has
  // stalled, max_hold is over, or the key was released.
  std::optional<Error> loss() const;
  // Waits up to timeout (0 to 24 h, else ProgrammingError) for a loss, and returns loss().
  std::optional<Error> wait_for_loss(Duration timeout) const;
  // The least time until the lease expires. It is 0 once the lease may have expired, or is known to
  // have ended.
  Duration remaining() const;

  // Stops renewing, latches the log without committing its buffer, and gives the key up. Returns
  // false if the database no longer knew this owner, and on every later call.
  //
  // If it throws because the database did not answer, the session keeps trying. For an Owner from
  // Owner::acquire, the next acquire on the same Database tries again.
  bool release();

 private:
  friend class Campaign;
  explicit Owner(std::shared_ptr<OwnerState> state) : state_(std::move(state)) {}

  std::shared_ptr<OwnerState> state_;
};

}  // namespace client
}  // namespace fence

#endif
