// What stands behind a Database: its writer, its connections, and the way a statement takes.
#ifndef FENCE_CLIENT_POOL_H
#define FENCE_CLIENT_POOL_H

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "client/src/connection.h"
#include "client/src/open_logs.h"
#include "client/src/process.h"

namespace fence {
inline namespace client {

// Below the 10^9 bytes that SQLite takes and the 2^30 of PostgreSQL, which answers in hex.
constexpr size_t largest_value = 500'000'000;

class Pool : public ProcessLocal {
 public:
  Pool(Place place, Fencing with_fencing, Options with_options);

  const Engine engine;
  const Fencing fencing;
  const Options options;
  const std::string writer = random_uuid();
  OpenLogs logs;

  std::string qualified(const std::string& name) const;
  // SELECT function(values), and SELECT * FROM function(values), of one of Fence's.
  Statement call(const char* function, Values values) const;
  Statement rows_of(const char* function, Values values) const;

  // In autocommit, once. timeout: instead of that of the options.
  std::vector<Result> run_all(const std::vector<Statement>& statements, Effect effect,
                              std::optional<Duration> timeout = {});
  Result run(Statement statement, Effect effect, std::optional<Duration> timeout = {});
  // The same for what does no harm twice: again as long as it is unanswered.
  Result insist(const Statement& statement, Effect effect);

  // Database::transact, with an assertion in the round trip of BEGIN.
  void transact(const std::optional<Statement>& assertion, const Work& work);

  // One that is not pooled.
  std::unique_ptr<Connection> connect(Instant deadline) const;

  // How long a keeper waits for an answer: a silent connection must not cost the lease.
  Duration timeout_within(Duration lease) const;

  // ProgrammingError where this thread is inside transact(): what it sent by another connection
  // would be no part of that transaction, and might wait for it.
  void require_no_transaction() const;
  void require_fencing(const char* who) const;

 private:
  class Loan;
  class OpenTransaction;

  const Place place_;
  std::mutex mutex_;
  std::vector<std::unique_ptr<Connection>> idle_;
};

}  // namespace client
}  // namespace fence

#endif
