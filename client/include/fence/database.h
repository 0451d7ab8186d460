// A PostgreSQL database or a SQLite file, and the writer as which this process acts there.
#ifndef FENCE_DATABASE_H
#define FENCE_DATABASE_H

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "fence/error.h"
#include "fence/retry.h"
#include "fence/value.h"

namespace fence {
inline namespace client {

class Pool;

enum class Fencing {
  required,  // every write states its epoch, and open() fails where the storage cannot fence
  unfenced,  // logs claim nothing and state no epoch: for namespaces of that mode, and for readers
};

enum class Engine { postgresql, sqlite };

enum class Trace { sending, answered };

struct Options {
  // Put Fence into the database where it is missing: CREATE EXTENSION (for superusers); on SQLite
  // the file is made, set to WAL, and fence_install() is called. An extension or a file that is
  // older than 0.4.0 is upgraded. `fence install --edition sql` installs or upgrades the SQL
  // edition, which this option leaves as it is.
  bool install = false;
  // For one round trip, lock waits included: 1 ms to 24 h. Keep it above fence.commit_wait.
  Duration timeout{30000};
  // For what the library may repeat by itself: claims, commits of a log, reads.
  Backoff backoff;
  // PostgreSQL: any of the hosts will do, a standby too. Else the one that takes writes is sought.
  bool any_host = false;
  // SQLite: the loadable extension to use instead of the one that is built into this library.
  std::string sqlite_extension;
  // Told of each statement, without its values, by the thread that sends it: before, and after it
  // has succeeded. It must send none itself; what it throws is ignored.
  std::function<void(Trace, std::string_view sql)> trace;
};

// An open transaction, for the time of the function that is handed it. Its first error ends it,
// also one that is caught: later statements and the commit throw that error again. Meanwhile this
// thread reaches the Database through it alone: any other way is a ProgrammingError.
class Transaction {
 public:
  // As Database::query. No COMMIT or ROLLBACK: return, or throw.
  virtual Result query(const std::string& sql, const Values& values) = 0;
  Result query(const std::string& sql) { return query(sql, {}); }
  // As query(), but returns the number of rows that the statement has changed.
  int64_t execute(const std::string& sql, const Values& values = {}) {
    return query(sql, values).changed;
  }

 protected:
  virtual ~Transaction() = default;

 private:
  friend struct Access;
  std::vector<std::function<void(const Error&)>> listeners_;  // the locks that it has asserted
};

using Work = std::function<void(Transaction&)>;

// Work that returns a value. Every transact() takes such work too, and returns that value once the
// transaction has committed.
template <typename Function>
concept WorkWithResult = !std::is_void_v<std::invoke_result_t<Function&, Transaction&>>;

namespace detail {
template <typename Handle, typename Function, typename... Before>
auto transact(const Handle& handle, Function& work, const Before&... before) {
  std::optional<std::decay_t<std::invoke_result_t<Function&, Transaction&>>> result;
  handle.transact(before..., Work([&](Transaction& open) { result.emplace(work(open)); }));
  return *std::move(result);
}
}  // namespace detail

// Copies share the writer and the connections. Threads that call at the same time get a
// connection each, made anew after a failure; on PostgreSQL, short calls share about 16 of them.
// Transaction pooling is safe.
// On PostgreSQL, a connection is closed after 5 s without use, unless it is the only idle one.
class Database {
 public:
  // url: `sqlite:PATH`, or `postgresql://…` as libpq reads it: several hosts, parameters, and the
  // PG… variables for what is left out. Draws a new writer.
  // ConnectionError; ProgrammingError if the database's Fence is older than 0.4.0, or if fencing
  // is required and the storage cannot fence. The message says what to change.
  static Database open(const std::string& url, Fencing fencing, Options options = {});
  // The same, but only the URL and the options are checked now. The first statement connects,
  // installs and checks, and throws what open() would; after a failure the next one does. So a
  // Session's wait can begin while the database is down.
  static Database open_lazily(const std::string& url, Fencing fencing, Options options = {});

  Engine engine() const;
  // The UUID that writes are made as. A secret: who knows it can write as this process.
  const std::string& writer() const;
  // A function or view of Fence as this engine calls it: "fence.oplog_status" or "oplog_status".
  std::string qualified(const std::string& name) const;

  // One statement in autocommit, with $1, $2, … for the values on both engines. Never repeated; one
  // whose answer is lost is an UnknownOutcome.
  Result query(const std::string& sql, const Values& values = {}) const;
  // As query(), but returns the number of rows that the statement has changed.
  int64_t execute(const std::string& sql, const Values& values = {}) const {
    return query(sql, values).changed;
  }
  // As query(), for a statement that changes nothing, so that a lost answer is a ConnectionError.
  Result read(const std::string& sql, const Values& values = {}) const;

  // Runs work in a transaction (SQLite: BEGIN IMMEDIATE) that asserts nothing. It is committed when
  // work returns and rolled back when that throws. Never repeated: see retry(). UnknownOutcome
  // where the answer to COMMIT is lost.
  void transact(const Work& work) const;
  auto transact(WorkWithResult auto&& work) const { return detail::transact(*this, work); }

 private:
  friend struct Access;
  explicit Database(std::shared_ptr<Pool> pool) : pool_(std::move(pool)) {}

  std::shared_ptr<Pool> pool_;
};

}  // namespace client
}  // namespace fence

#endif
