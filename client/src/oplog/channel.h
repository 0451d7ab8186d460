// The way of a session's short calls and transactions to the connections of its pool. The rules are
// those of "A session's own pool" in docs/internals/client-protocol.md.
#ifndef FENCE_CLIENT_CHANNEL_H
#define FENCE_CLIENT_CHANNEL_H

#include <list>

#include "client/src/pool.h"

namespace fence {
inline namespace client {

// Names the calls of one writer for one key. They go one at a time, so that a release or a
// resignation overtakes none of them.
using Series = std::string;
inline Series series_of(const std::string& writer, const std::string& key) { return writer + key; }

// No connection is set aside for calls. A call that is the only one under way connects by itself if
// it must. Any other takes only an open connection, so a further login can neither delay nor fail
// it.
class Channel : public std::enable_shared_from_this<Channel> {
 public:
  Channel(std::shared_ptr<Pool> pool, Duration lease, size_t with_further, Logger with_log);

  // For one call. After that its connection counts as silent.
  const Duration timeout;
  // How many connections calls and transactions share, beside the one for renewals and the first
  // one for calls. With 0, each transaction has its own.
  const size_t further;
  const Logger log;  // see Connection
  // Cleared once a call has logged that it waits behind others.
  std::atomic<bool> may_log_queue = false;

  // Pool::run_all. Throws Busy if it gets no turn. abandoned: see Connection; may be empty.
  std::vector<Result> run_all(const std::vector<Statement>& statements, Effect effect,
                              std::vector<Series> series, const std::function<bool()>& abandoned,
                              std::optional<Duration> shorter = {});
  // Calls `use` with the terms and a connection for a transaction of the application, which may
  // take long. While it waits for one, it repeatedly calls `waiting`, which ends the wait if it
  // throws.
  void lend(Terms terms, const std::function<void()>& waiting,
            const std::function<void(const Terms&)>& use);

  // For when the renewals cannot log in, perhaps because the server is full. The calls then keep to
  // one connection for growth_pause, so that the renewals find an idle one.
  void give_way();
  // Ends the growth for good. It must be called before the destructor. Calls remain possible.
  void close();

 private:
  class Turn;
  struct Login {
    std::thread thread;
    bool ended = false;
  };

  // These need the mutex.
  bool is_full() const;
  bool has_users() const;
  void serve();
  void grow();
  void pause_growth(Duration time);

  void log_in(Login* login);
  void warn(const std::string& line) const;

  const std::shared_ptr<Pool> pool_;
  const Duration lease_;

  // Never held across a statement, a login or a callback. Taken before that of the idle
  // connections.
  std::mutex mutex_;
  // In order of arrival, or a thread that calls again at once would keep the others out.
  std::list<Turn*> line_;
  std::list<Turn*> sending_;
  std::list<Turn*> transacting_;
  size_t growing_ = 0;       // logins in the background
  bool connecting_ = false;  // a call is, and in an outage one attempt at a time is enough
  bool is_cut_off_ = false;  // the last call or transaction has ended without a connection
  Instant grows_at_;
  Instant refused_until_;  // until then, transactions wait for a connection that is in use
  std::list<Login> logins_;
  std::condition_variable login_ended_;
  Instant gives_way_until_;
};

}  // namespace client
}  // namespace fence

#endif
