// What stands behind a Database: its writer, its connections, and the way a statement takes.
#ifndef FENCE_CLIENT_POOL_H
#define FENCE_CLIENT_POOL_H

#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <vector>

#include "client/src/breaker.h"
#include "client/src/connection.h"
#include "client/src/idle.h"
#include "client/src/lease/release_queue.h"
#include "client/src/open_logs.h"
#include "client/src/oplog/shared_commits.h"
#include "client/src/process.h"
#include "client/src/turnstile.h"

namespace fence {
inline namespace client {

// Below the 10^9 bytes that SQLite takes and the 2^30 of PostgreSQL, which answers in hex.
constexpr size_t largest_value = 500'000'000;

// How a call uses its connection.
struct Terms {
  // Instead of that of the options. In transact(), only for BEGIN and ROLLBACK.
  std::optional<Duration> timeout = std::nullopt;
  std::function<bool()> abandoned = nullptr;  // see Connection
  // Where the connection is kept before and after the call, instead of in the pool. It is left
  // empty if the connection fails.
  std::unique_ptr<Connection>* reserved = nullptr;
  Logger log = nullptr;                                    // see Connection
  Breaker* breaker = nullptr;                              // of transact()
  std::optional<Duration> connect_timeout = std::nullopt;  // instead of timeout
  // On SQLite, the pool's other writers let such a call go first.
  bool renews = false;
  // Called by any thread when the breaker has closed the connection.
  std::function<void()> on_broken_off = nullptr;
  // In transact(), these follow the assertion in the round trip of BEGIN.
  std::span<const Statement> with_begin = {};
};

// What every Transaction of a Pool is.
class OwnTransaction : public Transaction {
 public:
  // As query(), for several statements in one round trip. None of them may end the transaction.
  virtual std::vector<Result> run(const std::vector<Statement>& statements) = 0;

  // These are the results of Terms::with_begin.
  std::vector<Result> first_results;
  // They are sent in the round trip of the COMMIT.
  std::vector<Statement> before_commit;
};

class Pool : public ProcessLocal {
 public:
  // Prepares and checks the database, through this pool.
  using Opening = void (*)(Pool*, const Terms&);

  Pool(Place place, Fencing with_fencing, Options with_options, Opening opening);

  const Engine engine;
  const Fencing fencing;
  const Options options;
  const std::string writer = random_uuid();
  IdleConnections idle{engine};
  OpenLogs logs;
  ReleaseQueue release_queue;
  SharedCommits shared_commits{this};
  std::atomic<bool> is_distributed = false;  // Citus forwards only plain calls.
  std::atomic<bool> has_append_new = false;  // A database of 0.10.0 lacks fenced_append_new.
  std::atomic<bool> may_prepare = true;      // see Connection

  // Runs the opening, unless that has succeeded. Every statement does so first.
  void open(const Terms& terms);
  bool is_open() const noexcept { return is_open_; }

  std::string qualified(const std::string& name) const;
  // SELECT function(values), and SELECT * FROM function(values), of one of Fence's.
  Statement call(const char* function, Values values) const;
  Statement rows_of(const char* function, Values values) const;
  // On PostgreSQL, a call of fence_campaign or fence_once that resigns if it loses.
  Statement resigning_poll(const char* function, Values values) const;
  // A query that calls no volatile function of Fence, in a form that a router such as pgpool-II
  // does not send to a standby.
  Statement on_primary(Statement query) const;

  // In autocommit, once. timeout: instead of that of the options.
  std::vector<Result> run_all(const std::vector<Statement>& statements, Effect effect,
                              std::optional<Duration> timeout = {});
  std::vector<Result> run_all(const std::vector<Statement>& statements, Effect effect,
                              const Terms& terms);
  Result run(Statement statement, Effect effect, std::optional<Duration> timeout = {});
  // The same for what does no harm twice: again as long as it is unanswered.
  Result insist(const Statement& statement, Effect effect);

  // Database::transact, with an assertion in the round trip of BEGIN. If an asserted transaction
  // loses its connection, the pool's next statement first ends it on the server, to free its rows.
  void transact(const std::optional<Statement>& assertion, const Work& work,
                const Terms& terms = {});
  // Whether such a transaction waits for that statement.
  bool has_stranded();

  // Makes sure that Terms::reserved holds a connection.
  void reserve(const Terms& terms);

  // One that is not pooled.
  std::unique_ptr<Connection> connect(Instant deadline);
  // That of the last connection that was made.
  std::string host();

  // How long a keeper waits for an answer: a silent connection must not cost the lease.
  Duration timeout_within(Duration lease) const;

  // ProgrammingError where this thread is inside transact(): what it sent by another connection
  // would be no part of that transaction, and might wait for it.
  void require_no_transaction() const;
  void require_fencing(const char* who) const;
  bool has_place_of(const Pool& other) const { return place_.name == other.place_.name; }

 private:
  class Loan;
  class OpenTransaction;
  using ServerTransaction = std::pair<std::string, std::string>;  // its pid and start, as text

  std::vector<Result> run_once(const std::vector<Statement>& statements, Effect effect,
                               const Terms& terms, const char* begin);

  const Place place_;
  std::recursive_mutex opening_mutex_;
  Opening opening_;  // null while it runs, and once it has succeeded
  std::atomic<bool> is_open_ = false;
  std::atomic<int> renewing_ = 0;               // renewals under way on SQLite
  std::atomic<bool> states_isolation_ = false;  // the default level has been refused
  Turnstile turnstile_;
  std::mutex mutex_;
  std::set<ServerTransaction> stranded_;
  std::string host_;
};

}  // namespace client
}  // namespace fence

#endif
