// How a waiter learns that another connection has committed. SQLite has no notification, so it
// polls PRAGMA data_version, which costs a fifth of reading the key again.
#ifndef FENCE_SQLITE_EXT_COMMIT_WATCH_H
#define FENCE_SQLITE_EXT_COMMIT_WATCH_H

#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

class CommitWatch {
 public:
  explicit CommitWatch(Connection* connection) noexcept : connection_(connection) {}

  // Later commits end the next wait. Without this call the first wait ends after one poll.
  bool note(Failure* failure) noexcept;
  // Returns after the next commit, or at until_ms. The first of a queue polls more often.
  bool wait(int64_t until_ms, bool first, Failure* failure) noexcept;

 private:
  Connection* connection_;
  int64_t version_ = 0;
};

// Before trying again for a lock that was busy.
void sleep_briefly() noexcept;

}  // namespace fence

#endif
