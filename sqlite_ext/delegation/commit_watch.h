// How a waiter learns that another connection has committed. SQLite has no notification, so it
// polls PRAGMA data_version, which costs a fifth of reading the key again.
#ifndef FENCE_SQLITE_EXT_COMMIT_WATCH_H
#define FENCE_SQLITE_EXT_COMMIT_WATCH_H

#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

// The interval at which the first waiter of a line polls.
constexpr int64_t head_poll_ms = 1;

class CommitWatch {
 public:
  // Polls on `connection`. sqlite3_interrupt on `caller`, which may be the same, fails a wait.
  CommitWatch(Connection* connection, Connection* caller) noexcept
      : connection_(connection), caller_(caller) {}

  // Later commits end the next wait. Without this call the first wait ends after one poll.
  bool note(Failure* failure) noexcept;
  // Returns after the next commit, or at until_ms. It polls every interval_ms.
  bool wait(int64_t until_ms, int64_t interval_ms, Failure* failure) noexcept;
  // Sleeps for interval_ms, or up to until_ms if that comes first.
  bool sleep(int64_t until_ms, int64_t interval_ms, Failure* failure) noexcept;

 private:
  Connection* connection_;
  Connection* caller_;
  int64_t version_ = 0;
};

// How fast a waiter advances in its line.
class Pace {
 public:
  // The interval at which it polls, now that this many are ahead of it. That is about half the time
  // until its turn, because the polls of a long line would take the CPU from the key's holder.
  int64_t interval_ms(int64_t ahead) noexcept;

 private:
  int64_t began_ms_ = 0;
  int64_t ahead_ = 0;
  int64_t changed_ms_ = 0;  // when ahead_ last changed
  int64_t turn_ms_ = 0;     // how long each turn took before that
};

// Before trying again for a lock that was busy.
void sleep_briefly() noexcept;

}  // namespace fence

#endif
