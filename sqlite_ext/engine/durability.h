// When a commit is on the disk.
#ifndef FENCE_SQLITE_EXT_DURABILITY_H
#define FENCE_SQLITE_EXT_DURABILITY_H

#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

// While it exists, commits to main are flushed, whatever PRAGMA synchronous says:
// a claim that a power cut takes back would let the old owner write again. The
// application's setting returns at the end of the scope. Only outside a
// transaction: inside one SQLite does not let the setting change.
class DurableCommit {
 public:
  // ready(): without it commits are not known to be flushed, and failure says why.
  DurableCommit(Connection* connection, Failure* failure) noexcept;
  ~DurableCommit();
  DurableCommit(const DurableCommit&) = delete;
  DurableCommit& operator=(const DurableCommit&) = delete;

  bool ready() const noexcept { return ready_; }

 private:
  Connection* connection_;
  int restore_ = -1;  // the application's; -1 if it need not be restored
  int needed_ = 0;
  bool ready_;
};

// The same for the application's transaction, from xSync. SQLite is back in autocommit mode by
// then and accepts the pragma, but has not begun to commit. return_synchronous restores the level.
bool flush_this_commit(Connection* connection, Failure* failure) noexcept;

// Rewrites the file's first page unchanged, so that the commit is flushed. A call that finds its
// work done confirms an earlier commit, whose process may have been killed just before the flush.
bool force_flush(Connection* connection, Failure* failure) noexcept;

// While it exists, commits to main wait for no flush in WAL mode, whatever PRAGMA synchronous says:
// for what a power cut may take back, since it ends with the machine. In other journal modes the
// file could be destroyed, and nothing changes. Outside a transaction only.
class QuickCommit {
 public:
  explicit QuickCommit(Connection* connection) noexcept;
  ~QuickCommit();
  QuickCommit(const QuickCommit&) = delete;
  QuickCommit& operator=(const QuickCommit&) = delete;

 private:
  Connection* connection_;
  int restore_ = -1;     // as above
  int checkpoints_ = 0;  // the application's PRAGMA wal_autocheckpoint; 0: it need not be restored
};

// PRAGMA synchronous as the application has set it, where a scope could not give it back.
struct OwedSynchronous {
  int level = -1;    // -1: nothing is owed
  int instead = -1;  // what the scope had set
};

// Gives it back. For the next call.
void return_synchronous(Connection* connection) noexcept;

}  // namespace fence

#endif
