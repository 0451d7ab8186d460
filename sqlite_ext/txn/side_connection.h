// A private second connection to main's file, kept from its first use until the caller's closes,
// because opening it costs about ten times as much as a call.
//
// After a deferred BEGIN, the first read fixes the transaction's snapshot and the first write keeps
// the lock, both until its end. A call that must look at the file before it chooses between them,
// or must wait for another connection's commit, does so here and leaves the transaction untouched.
#ifndef FENCE_SQLITE_EXT_SIDE_CONNECTION_H
#define FENCE_SQLITE_EXT_SIDE_CONNECTION_H

#include "sqlite_ext/engine/connection.h"

namespace fence {

// Returns nullptr if `caller` already has a snapshot or a lock of main, or if no other connection
// can open main. Reading through the result can still fail, as in an encrypted file.
Connection* side_connection(Connection* caller) noexcept;

// Before it writes: gives it the caller's pragmas that govern writes and checkpoints.
void copy_pragmas(Connection* caller, Connection* side) noexcept;

// Do other connections use the same page cache? They then share its snapshot and its table locks.
bool shares_cache(sqlite3* db) noexcept;

}  // namespace fence

#endif
