// The way of a session's short calls. They go one at a time, so one pooled connection is enough.
#ifndef FENCE_CLIENT_CHANNEL_H
#define FENCE_CLIENT_CHANNEL_H

#include <list>

#include "client/src/pool.h"

namespace fence {
inline namespace client {

class Channel {
 public:
  Channel(std::shared_ptr<Pool> pool, Duration lease, Logger with_log);

  // For one call. After that its connection counts as silent.
  const Duration timeout;
  const Logger log;  // see Connection

  // Pool::run_all. Throws Busy if it gets no turn. abandoned: see Connection; may be empty.
  std::vector<Result> run_all(const std::vector<Statement>& statements, Effect effect,
                              const std::function<bool()>& abandoned,
                              std::optional<Duration> shorter = {});

 private:
  class Turn;

  const std::shared_ptr<Pool> pool_;
  std::mutex mutex_;
  // In order of arrival, or a thread that calls again at once would keep the others out.
  std::list<std::condition_variable> line_;
};

}  // namespace client
}  // namespace fence

#endif
