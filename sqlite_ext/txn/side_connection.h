// A private second connection to main's file, kept from its first use until the caller's closes,
// because opening it costs about ten times as much as a call.
//
// After a deferred BEGIN, the first read fixes the transaction's snapshot and the first write keeps
// the lock, both until its end. A call that must look at the file before it chooses between them,
// or must wait for another connection's commit, does so here and leaves the transaction untouched.
#ifndef FENCE_SQLITE_EXT_SIDE_CONNECTION_H
#define FENCE_SQLITE_EXT_SIDE_CONNECTION_H

#include "sqlite_ext/engine/call.h"

namespace fence {

// Returns nullptr if the call has failed, if its connection already has a snapshot or a lock of
// main, or if no other connection can open main. Reading through the result can still fail, as in
// an encrypted file.
Connection* side_connection(Call& call);

// Call this before it writes. It gives it the caller's pragmas that govern writes and checkpoints.
void copy_pragmas(Call& call, Connection* side);

// While it exists, the caller's busy_timeout is 0: SQLite takes a lock at once or reports that it
// is busy.
class NoBusyTimeout {
 public:
  explicit NoBusyTimeout(Call& call);
  ~NoBusyTimeout() { end(); }
  NoBusyTimeout(const NoBusyTimeout&) = delete;
  NoBusyTimeout& operator=(const NoBusyTimeout&) = delete;

  // Without a timeout the caller may have a busy handler of its own. That stays in force, because
  // SQLite has no way to read a handler and put it back.
  bool may_still_wait() const { return timeout_ms_ == 0; }
  void end() const;

 private:
  sqlite3* db_;
  int timeout_ms_ = 0;
};

// Do other connections use the same page cache? They then share its snapshot and its table locks.
bool shares_cache(sqlite3* db);

}  // namespace fence

#endif
