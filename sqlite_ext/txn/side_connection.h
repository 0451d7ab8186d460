// A private second connection to main's file, for the length of one call.
//
// After a deferred BEGIN, the first read fixes the transaction's snapshot and the first write keeps
// the lock, both until its end. A call that must look at the file before it chooses between them,
// or must wait for another connection's commit, does so here and leaves the transaction untouched.
#ifndef FENCE_SQLITE_EXT_SIDE_CONNECTION_H
#define FENCE_SQLITE_EXT_SIDE_CONNECTION_H

#include "sqlite_ext/engine/connection.h"

namespace fence {

class SideConnection {
 public:
  SideConnection() = default;
  ~SideConnection();
  SideConnection(const SideConnection&) = delete;
  SideConnection& operator=(const SideConnection&) = delete;

  // Returns nullptr if `beside` already has a snapshot or a lock of main, or if no other connection
  // can open main. Reading through the result can still fail, as in an encrypted file.
  Connection* open(Connection* beside) noexcept;

 private:
  Connection* side_ = nullptr;
};

}  // namespace fence

#endif
