// One connection to either engine, for one thread at a time.
#ifndef FENCE_CLIENT_CONNECTION_H
#define FENCE_CLIENT_CONNECTION_H

#include <atomic>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "client/src/clock.h"
#include "client/src/url.h"
#include "client/src/warnings.h"
#include "fence/database.h"

namespace fence {
inline namespace client {

struct Statement {
  std::string sql;
  Values values;
  // Whether it is one of the library's own calls, which may be prepared. Its bytes are the binary
  // form of the type that the called function takes, not always of bytea.
  bool is_call = false;
  // PostgreSQL answers in binary, which halves payloads. Only for columns of bigint and bytea.
  bool binary_rows = false;
  // Called after each row is added to the result, and may remove rows. False makes SQLite stop;
  // PostgreSQL has already sent the rest. Only the first statement of a batch can have one.
  std::function<bool(std::vector<Values>*)> after_row = nullptr;
};

// The bytes of all their values.
inline size_t size_of(const std::vector<Statement>& statements) {
  size_t bytes = 0;
  for (const Statement& statement : statements) {
    for (const Value& value : statement.values) {
      bytes += value.text().size();
    }
  }
  return bytes;
}

// What a lost answer leaves open.
enum class Effect {
  none,     // nothing: it reads, or its transaction stays open
  commits,  // whether it was committed
};

// The ConnectionError of an attempt to connect.
class ConnectFailure : public ConnectionError {
 public:
  using ConnectionError::ConnectionError;
};

class Connection {
 public:
  virtual ~Connection() = default;

  // Sends all, and returns a result for each or throws the first error. In autocommit those that
  // commit are one transaction.
  virtual std::vector<Result> run(const std::vector<Statement>& statements, Effect effect,
                                  Instant deadline) = 0;

  // Whether it can be used again, as far as that shows without a round trip.
  virtual bool is_sound() = 0;
  virtual bool in_transaction() const = 0;
  // As HOST:PORT. Empty for a file.
  virtual std::string host() const { return ""; }

  // Subscribes to recalls, and returns the socket on which they come; -1: here they cannot.
  virtual int listen(Instant /*deadline*/) { return -1; }
  // The fingerprints of the holders that were recalled since the last call.
  virtual std::vector<std::string> take_recalls() { return {}; }

  // Asked while run() waits. Once it says true, the wait ends soon, as at the deadline.
  std::function<bool()> abandoned;
  // For log_cannot_evict, while run() waits.
  Logger log;
  // Whether calls may be prepared. All of a pool's connections share it, and any may clear it.
  std::atomic<bool>* may_prepare = nullptr;
  // When it was opened, or its last user finished.
  Instant used_at = now();

 protected:
  // Leaves time for an answer that is on its way.
  Instant shortened(Instant deadline) const {
    return abandoned && abandoned() ? std::min(deadline, now() + Duration(500)) : deadline;
  }
};

std::unique_ptr<Connection> connect_postgresql(const Place& place, const Options& options,
                                               Instant deadline);
std::unique_ptr<Connection> connect_sqlite(const Place& place, const Options& options,
                                           Instant deadline);

}  // namespace client
}  // namespace fence

#endif
