// Decides whether a commit waits for the disk.
#ifndef FENCE_SQLITE_EXT_DURABILITY_H
#define FENCE_SQLITE_EXT_DURABILITY_H

namespace fence {

class Call;
struct Connection;

// A level of PRAGMA synchronous that Fence has set in the place of the application's.
struct ChangedSynchronous {
  int before = -1;  // It is -1 if there is nothing to restore.
  int set = -1;
};

// While it exists, commits to main are flushed, whatever PRAGMA synchronous says. A claim that a
// power cut takes back would let the old owner write again. The call fails if the level cannot be
// raised. It does nothing inside a transaction, where SQLite does not let the level change.
class DurableCommit {
 public:
  explicit DurableCommit(Call& call);
  ~DurableCommit();
  DurableCommit(const DurableCommit&) = delete;
  DurableCommit& operator=(const DurableCommit&) = delete;

 private:
  Connection* connection_;
  ChangedSynchronous changed_;
};

// The same for the application's transaction, from xSync. SQLite is back in autocommit mode by
// then and accepts the pragma, but has not begun to commit. return_synchronous restores the level.
void flush_this_commit(Call& call);

// Rewrites the file's first page unchanged, so that the commit is flushed. A call that finds its
// work done confirms an earlier commit, whose process may have been killed just before the flush.
void force_flush(Call& call);

// While it exists, commits to main wait for no flush in WAL mode, whatever PRAGMA synchronous says.
// That suits what ends with the machine anyway. It does nothing in other journal modes, where a
// power cut could destroy the file, and nothing inside a transaction.
class QuickCommit {
 public:
  explicit QuickCommit(Call& call);
  ~QuickCommit();
  QuickCommit(const QuickCommit&) = delete;
  QuickCommit& operator=(const QuickCommit&) = delete;

 private:
  Connection* connection_;
  ChangedSynchronous changed_;
  int checkpoints_ = 0;  // This is the application's PRAGMA wal_autocheckpoint, if it was changed.
};

// Restores the application's level, if an earlier call could not.
void return_synchronous(Connection* connection);

}  // namespace fence

#endif
