// How a waiter learns that another connection has committed. SQLite has no notification, so it
// polls PRAGMA data_version, which costs a fifth of reading the key again.
#ifndef FENCE_SQLITE_EXT_COMMIT_WATCH_H
#define FENCE_SQLITE_EXT_COMMIT_WATCH_H

#include "sqlite_ext/engine/call.h"

namespace fence {

// The first waiter of a line polls at this interval.
constexpr int64_t head_poll_ms = 1;

// Sleeps for interval_ms, or up to until_ms if that comes first. It fails if the call's connection
// is interrupted, and does not sleep in a call that has failed.
void sleep_interval(Call& call, int64_t until_ms, int64_t interval_ms);

class CommitWatch {
 public:
  // It polls on this connection, which need not be that of the calls below.
  explicit CommitWatch(Connection* polled) : polled_(polled) {}

  // Later commits end the next wait. Without this, the first wait ends after one poll.
  void note(Call& call);
  // Returns after the next commit, or at until_ms. Between polls it calls sleep_interval.
  void wait(Call& call, int64_t until_ms, int64_t interval_ms);

 private:
  Connection* polled_;
  int64_t version_ = 0;
};

// How fast a waiter advances in its line.
class Pace {
 public:
  // Returns the interval at which it polls, now that so many are ahead of it. That is about half
  // the time until its turn, because the polls of a long line would take the CPU from the key's
  // holder.
  int64_t interval_ms(int64_t ahead);

 private:
  int64_t began_ms_ = 0;
  int64_t ahead_ = 0;
  int64_t changed_ms_ = 0;  // This is when ahead_ last changed.
  int64_t turn_ms_ = 0;     // Each turn took so long before that.
};

}  // namespace fence

#endif
