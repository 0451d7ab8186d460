// The connections of a pool that nobody is using.
#ifndef FENCE_CLIENT_IDLE_H
#define FENCE_CLIENT_IDLE_H

#include <deque>
#include <thread>

#include "client/src/connection.h"

namespace fence {
inline namespace client {

class IdleConnections {
 public:
  explicit IdleConnections(Engine engine) : engine_(engine) {}
  IdleConnections(const IdleConnections&) = delete;
  ~IdleConnections();

  // Returns the newest sound one, so that the surplus of a burst stays idle. Null if there is none.
  std::unique_ptr<Connection> take();
  // Ignores null. On PostgreSQL, all but one are closed after idle_limit.
  void add(std::unique_ptr<Connection> connection);
  // After one connection has failed: the others lead to the same server, and would each fail once.
  void drop();

 private:
  // Needs the mutex. Returns when the next one expires, if there is still a surplus.
  std::optional<Instant> close_expired();
  void close_surplus(Instant first_expiry);

  const Engine engine_;
  std::mutex mutex_;
  std::condition_variable ending_;
  std::deque<std::unique_ptr<Connection>> connections_;
  std::thread closer_;  // runs only while there is a surplus
  bool has_closer_ = false;
  bool is_ending_ = false;
};

}  // namespace client
}  // namespace fence

#endif
