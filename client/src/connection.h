// One connection to either engine, for one thread at a time.
#ifndef FENCE_CLIENT_CONNECTION_H
#define FENCE_CLIENT_CONNECTION_H

#include <memory>
#include <string>
#include <vector>

#include "client/src/clock.h"
#include "fence/database.h"

namespace fence {
inline namespace client {

struct Statement {
  std::string sql;
  Values values;
  // Bytes are the binary form of the type that the called function takes, not always of bytea.
  bool is_call = false;
};

// What a lost answer leaves open.
enum class Effect {
  none,     // nothing: it reads, or its transaction stays open
  commits,  // whether it was committed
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

  // Subscribes to recalls, and returns the socket on which they come; -1: here they cannot.
  virtual int listen(Instant /*deadline*/) { return -1; }
  // The fingerprints of the holders that were recalled since the last call.
  virtual std::vector<std::string> take_recalls() { return {}; }
};

std::unique_ptr<Connection> connect_postgresql(const std::string& url, const Options& options,
                                               Instant deadline);
std::unique_ptr<Connection> connect_sqlite(const std::string& path, const Options& options,
                                           Instant deadline);

}  // namespace client
}  // namespace fence

#endif
