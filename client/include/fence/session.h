// Any number of owned keys on two connections and three threads, and jobs that run once.
#ifndef FENCE_SESSION_H
#define FENCE_SESSION_H

#include <atomic>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "fence/owner.h"

namespace fence {
inline namespace client {

class SessionState;

// Compiled programs fix the layout of the options, so later ones, such as max_stall, are arguments.
struct SessionOptions {
  // How long other callers are kept out after each renewal: 100 ms to 24 h.
  Duration lease{30000};
  // Names this process in fence_candidates and to waiters: at most 255 bytes. Empty: host:pid.
  std::string label;
  // Gets one line for each stall, loss, overtaken tick, wait that becomes long and session that
  // cannot be evicted, and without on_error for the first failure of an outage. From any thread; it
  // must not call this session. By default they go to standard error.
  std::function<void(const std::string&)> log;
  // Told of failures that are retried or cannot be thrown, and of what a callback throws. From any
  // thread; it must not block.
  std::function<void(const std::exception&)> on_error;
};

// Ends waits from another thread. Copies are the same object.
class Cancellation {
 public:
  Cancellation() = default;
  Cancellation(const Cancellation&) = default;  // also moves, so that none is ever empty
  Cancellation& operator=(const Cancellation&) = default;

  // Every wait that uses this object, now or later, leaves the line and throws Cancelled. Keys that
  // were already acquired stay owned. Safe in a signal handler.
  void cancel() const noexcept { *cancelled_ = true; }
  bool cancelled() const noexcept { return *cancelled_; }

 private:
  std::shared_ptr<std::atomic<bool>> cancelled_ = std::make_shared<std::atomic<bool>>(false);
};

// Its kind is `contended`, and it has no code.
class Cancelled : public Contended {
 public:
  using Contended::Contended;
};

// Whom a campaign waits for.
struct Waiting {
  std::string label;     // the owner's; empty if it has none, or the server is 0.2.0
  int64_t position = 0;  // in the line, from 1; 0 if the server is 0.2.0
  Duration remaining{};  // of the owner's lease
};

struct AcquireOptions {
  // A wait without a limit that also covers the first connection of Database::open_lazily.
  static constexpr Duration forever = Duration::max();

  // How long to wait for the key and for the database: 0 to 24 h, or forever. None: no limit, but
  // no wait in try_acquire, and none for a database that has never answered.
  std::optional<Duration> wait;
  // Renewal stops and the key is lost this long after it was acquired: 1 ms to 24 h.
  std::optional<Duration> max_hold;
  std::optional<Cancellation> cancellation;
  // Called by the waiting thread after each poll that did not get the key. What it throws ends the
  // wait. If it is set, a long wait is not logged.
  std::function<void(const Waiting&)> on_wait;
  // As OwnerOptions::on_lost. A session makes these calls one at a time. A slow one delays later
  // ones, but no renewal and no Owner::loss().
  std::function<void(const Error&)> on_lost;
};

// When a scheduled job is due. It is skipped if either member says so.
struct Schedule {
  // Skip if this tick or a later one is done. The last one is the key's value `fence.tick`.
  std::optional<int64_t> tick;
  // Skip if a finished run began less than this long before the call, or later, by the database's
  // clock: 1 ms or more. That start is the key's value `fence.started`, in Unix milliseconds. A
  // retry has the start of the first attempt, unless the database is older than 0.4.0.
  std::optional<Duration> min_interval;
};

// Told the last tick that is done, when a job is skipped because its own tick is below that one.
// Called by the waiting thread, and what it throws is passed on. If empty, a warning is logged.
using OnOvertaken = std::function<void(int64_t stored_tick)>;

// The tick of a scheduled time: whole Unix seconds.
inline int64_t tick_of(std::chrono::system_clock::time_point time) {
  return std::chrono::floor<std::chrono::seconds>(time.time_since_epoch()).count();
}

// One connection only renews, all keys that are due in one statement. The other makes the short
// calls: campaigns, appends and releases. Owner::transact borrows a connection of the Database.
class Session {
 public:
  // Opens the connection for renewals, unless the Database has never connected. Throws
  // ConnectionError, and ProgrammingError for an option out of range or a Database without
  // Fencing::required.
  explicit Session(const Database& database, SessionOptions options = {});
  // The same, but a key is no longer renewed once its work has gone without Owner::progress for
  // max_stall, which is at least the lease. Any loss or release then also ends the key's open
  // transact(). None, or Duration::max(): no limit.
  Session(const Database& database, SessionOptions options, std::optional<Duration> max_stall);
  Session(Session&&) noexcept = default;
  // Closes the session that this object had before.
  Session& operator=(Session&& other) noexcept;
  ~Session();

  // Waits in line for the key (fence_campaign), and holds no lock or snapshot meanwhile. An error
  // that is passing() is thrown only when the wait ends. ns: 1 to 255 bytes of UTF-8. key: 1 to
  // 1,024. Throws Contended (ZF016) if the wait runs out, Cancelled, and ProgrammingError for an
  // argument out of range, a closed session, or a wait without a limit for a key that this thread
  // has acquired and still owns.
  Owner acquire(const std::string& ns, const std::string& key,
                const AcquireOptions& options = {}) const;
  // The same, but returns none instead of throwing ZF016, and by default does not wait.
  std::optional<Owner> try_acquire(const std::string& ns, const std::string& key,
                                   AcquireOptions options = {}) const;
  // Takes the key at an epoch that a queue or a shard has assigned, whoever holds its lease. Uses
  // only max_hold and on_lost of the options. Throws Refused if the epoch is stale or taken. In a
  // namespace that is bound to shards, the Executor must use the session's Database.
  Owner claim(const std::string& ns, const std::string& key, int64_t epoch,
              const AcquireOptions& options = {}) const;

  // Runs job as the owner of the key, unless this tick or a later one is done; returns whether it
  // ran. Other callers wait, so a run that crashes is repeated. The tick is done once the job has
  // committed Owner::finish. Without that call it is done when the job returns, provided that its
  // last transact() has committed. Throws what acquire() or the job throws, Refused if the key is
  // lost first, and ProgrammingError if the job returns although it is not done.
  bool once(const std::string& ns, const std::string& key, int64_t tick,
            const std::function<void(Owner&)>& job, const AcquireOptions& options = {}) const;
  // The same for a tick, a minimum interval or both. ProgrammingError (ZF010) for neither.
  bool once(const std::string& ns, const std::string& key, const Schedule& schedule,
            const std::function<void(Owner&)>& job, const AcquireOptions& options = {},
            const OnOvertaken& on_overtaken = nullptr) const;
  // The first half of once(): acquire(), but none if the job is not due. It looks before waiting,
  // while waiting and after acquiring. Only Owner::finish records the run.
  std::optional<Owner> acquire_if_due(const std::string& ns, const std::string& key,
                                      const Schedule& schedule,
                                      const AcquireOptions& options = {}) const;
  std::optional<Owner> acquire_if_due(const std::string& ns, const std::string& key,
                                      const Schedule& schedule, const AcquireOptions& options,
                                      const OnOvertaken& on_overtaken) const;

  // Ends all waits with Cancelled, releases all keys, and waits for the session's threads. Failures
  // go to on_error, and those leases expire by themselves. The destructor calls it.
  void close() const;

 private:
  std::shared_ptr<SessionState> state_;
};

}  // namespace client
}  // namespace fence

#endif
