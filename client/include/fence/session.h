// Any number of owned keys on a few connections, and jobs that run once.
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

// The options of a Session. The layout of this struct is fixed for compiled programs, so newer
// options, such as max_stall, are arguments of the Session's constructor.
struct SessionOptions {
  // How long other callers are kept out after each renewal: 100 ms to 24 h.
  Duration lease{30000};
  // Names this process in fence_candidates and to waiters, in at most 255 bytes. The default, an
  // empty label, means host:pid.
  std::string label;
  // Gets one line for each stall, loss, overtaken tick, long wait and session that cannot be
  // evicted. If on_error is empty, it also gets the start, the course and the end of each outage.
  // Session::log_skips adds skipped jobs. Any thread may call it, and it must not call this
  // session. By default the lines go to standard error.
  std::function<void(const std::string&)> log;
  // Gets failures that are retried or cannot be thrown, and exceptions that a callback throws. Any
  // thread may call it, and it must not block.
  std::function<void(const std::exception&)> on_error;
};

// Ends waits from another thread. Pass it as AcquireOptions::cancellation. Copies share their
// state.
class Cancellation {
 public:
  Cancellation() = default;
  Cancellation(const Cancellation&) = default;  // also moves, so that none is ever empty
  Cancellation& operator=(const Cancellation&) = default;

  // Every wait that uses this object, now or later, leaves the line and throws Cancelled. Keys that
  // were already acquired stay owned. Safe in a signal handler.
  void cancel() const noexcept { *cancelled_ = true; }
  // Whether cancel() was called on this object or a copy.
  bool cancelled() const noexcept { return *cancelled_; }

 private:
  std::shared_ptr<std::atomic<bool>> cancelled_ = std::make_shared<std::atomic<bool>>(false);
};

// Thrown by a wait that was cancelled, or whose session was closed. Its kind is `contended`, and it
// has no code.
class Cancelled : public Contended {
 public:
  using Contended::Contended;
};

// The state of a wait for a key, which AcquireOptions::on_wait gets.
struct Waiting {
  // The owner's label. Empty if it has none.
  std::string label;
  // This caller's place in the line, from 1.
  int64_t position = 0;
  // What is left of the owner's lease.
  Duration remaining{};
};

// The options of the calls of a Session that take a key.
struct AcquireOptions {
  // A value for wait that has no limit, and also waits for the first connection of
  // Database::open_lazily.
  static constexpr Duration forever = Duration::max();

  // How long to wait for the key and for the database: 0 to 24 h, or forever. By default,
  // try_acquire does not wait. The other calls then wait without a limit, but fail at once if the
  // database has never answered.
  std::optional<Duration> wait;
  // Renewal stops and the key is lost this long after it was acquired: 1 ms to 24 h. The default is
  // no limit.
  std::optional<Duration> max_hold;
  // Lets another thread end the wait.
  std::optional<Cancellation> cancellation;
  // Called by the waiting thread after each poll that did not get the key. If it throws, the wait
  // ends with that exception. If it is set, a long wait is not logged. A call that waits behind
  // another of its session gets that one's latest result, so a slow callback delays them all.
  std::function<void(const Waiting&)> on_wait;
  // Called once when the key is lost, as OwnerOptions::on_lost is. A session makes these calls one
  // at a time, so a slow callback delays later ones. It delays neither renewals nor Owner::loss.
  std::function<void(const Error&)> on_lost;
};

// When a scheduled job is due. It is skipped if either member says so.
struct Schedule {
  // Skips the job if this tick or a later one is done. The last tick that is done is stored as the
  // key's value `fence.tick`.
  std::optional<int64_t> tick;
  // Skips the job if a successful run began less than this long before the call, or began after the
  // call: 1 ms or more, by the database's clock. If a run fails at 03:00 and its retry at 05:00
  // succeeds, the interval starts at 03:00.
  // The start is stored as the key's value `fence.started`, in Unix milliseconds.
  std::optional<Duration> min_interval;
};

// Gets the later tick, when a job is skipped because a later tick is done. The waiting thread calls
// it, and passes on what it throws. If it is empty, a warning is logged.
using OnOvertaken = std::function<void(int64_t stored_tick)>;

// The tick of a scheduled time: whole Unix seconds.
inline int64_t tick_of(std::chrono::system_clock::time_point time) {
  return std::chrono::floor<std::chrono::seconds>(time.time_since_epoch()).count();
}

// Owns any number of keys. With one caller it uses two connections and three threads. One
// connection only renews, with one statement for all keys that are due. The other makes the short
// calls: campaigns, appends and releases. Owner::transact borrows a connection of the Database.
//
// The calls of several threads take turns on that one connection. If many threads share a session
// on PostgreSQL, pass max_connections, so that their calls run at the same time.
class Session {
 public:
  // Opens the connection for renewals, unless the Database has never connected. Throws
  // ConnectionError, and ProgrammingError for an option out of range or a Database without
  // Fencing::required.
  explicit Session(const Database& database, SessionOptions options = {});
  // The same, but a key is no longer renewed once its work has shown no progress for max_stall.
  // Owner::progress says what counts. max_stall must be at least the lease; none, or
  // Duration::max(), means no limit. With a limit, any loss or release also ends the key's open
  // transact().
  Session(const Database& database, SessionOptions options, std::optional<Duration> max_stall);
  // The same, with the most PostgreSQL connections that the session may use at one time: for
  // renewals, calls and Owner::transact together. It must be at least 3. None means two, and one
  // more for each open transaction. With a limit, the session opens further connections in the
  // background while calls wait, transact() waits for a connection as long as its key is owned, and
  // any loss or release ends the key's open transact(). SQLite ignores it.
  Session(const Database& database, SessionOptions options, std::optional<Duration> max_stall,
          std::optional<int> max_connections);
  Session(Session&&) noexcept = default;
  // Closes the session that this object had before.
  Session& operator=(Session&& other) noexcept;
  // Calls close().
  ~Session();

  // Waits in line for the key (fence_campaign), and holds no lock or snapshot meanwhile. ns has 1
  // to 255 bytes of UTF-8, and key 1 to 1,024. A session's calls for one key wait in order of
  // arrival, and share one place in the line. It throws:
  //   - Contended (ZF016) if the wait runs out;
  //   - Cancelled if the wait is cancelled;
  //   - ProgrammingError for an argument out of range, a closed session, or a wait without a limit
  //     for a key that this thread has acquired and still owns;
  //   - the last error, if the wait runs out during an outage;
  //   - ConnectionError if logins are refused for ten leases, or at the Database's first
  //   connection;
  //   - any other error for which Error::passing is false, but only until a poll has been answered.
  //     With AcquireOptions::forever, a poll of an earlier such wait for this key counts too.
  Owner acquire(const std::string& ns, const std::string& key,
                const AcquireOptions& options = {}) const;
  // Like Session::acquire, but returns none instead of throwing ZF016, and by default does not
  // wait.
  std::optional<Owner> try_acquire(const std::string& ns, const std::string& key,
                                   AcquireOptions options = {}) const;
  // Takes the key at an epoch that a queue or a shard has assigned, whoever holds its lease. Uses
  // only max_hold and on_lost of the options. Throws Refused if the epoch is stale or taken. In a
  // namespace that is bound to shards, the Executor must use the session's Database.
  Owner claim(const std::string& ns, const std::string& key, int64_t epoch,
              const AcquireOptions& options = {}) const;

  // Runs job as the owner of the key, unless this tick or a later one is done, and returns whether
  // it ran. Other callers wait meanwhile, so a run that crashes is repeated.
  //
  // The tick is done when the transaction given to Owner::finish commits. Without that call it is
  // done when the job returns, whatever errors it has caught. So to have a run repeated, let its
  // error leave the job.
  //
  // Throws what acquire() or the job throws, Refused if the key is lost before the tick is done,
  // and ProgrammingError if the job returns although its finish() did not commit, or while
  // another thread is still in its transact().
  bool once(const std::string& ns, const std::string& key, int64_t tick,
            const std::function<void(Owner&)>& job, const AcquireOptions& options = {}) const;
  // The same for a tick, a minimum interval or both. Throws ProgrammingError (ZF010) if the
  // schedule has neither.
  bool once(const std::string& ns, const std::string& key, const Schedule& schedule,
            const std::function<void(Owner&)>& job, const AcquireOptions& options = {},
            const OnOvertaken& on_overtaken = nullptr) const;
  // Like Session::acquire, but returns none if the job is not due. It checks that before waiting,
  // while waiting and after acquiring. Unlike once(), it leaves the job to you, and only
  // Owner::finish records the run.
  std::optional<Owner> acquire_if_due(const std::string& ns, const std::string& key,
                                      const Schedule& schedule,
                                      const AcquireOptions& options = {}) const;
  // The same, with a function to call if a later tick is done.
  std::optional<Owner> acquire_if_due(const std::string& ns, const std::string& key,
                                      const Schedule& schedule, const AcquireOptions& options,
                                      const OnOvertaken& on_overtaken) const;
  // From now on, logs each skipped job with its reason. Without this call, a skip is logged only as
  // a warning: for an overtaken tick without an OnOvertaken, or if this thread holds the job's key.
  void log_skips() const;

  // Ends all waits with Cancelled, releases all keys, and waits for the session's threads. Failures
  // go to on_error, and those leases expire by themselves. It waits up to 2 s for further
  // connections that are still being opened. The destructor calls it.
  void close() const;

 private:
  friend struct Access;
  std::shared_ptr<SessionState> state_;
};

}  // namespace client
}  // namespace fence

#endif
