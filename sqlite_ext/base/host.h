// The copy of SQLite that has loaded this library. A process may hold several (Python's own
// and that of another package), and threads load at the same time.
#ifndef FENCE_SQLITE_EXT_HOST_H
#define FENCE_SQLITE_EXT_HOST_H

#include "sqlite_ext/base/sqlite.h"

namespace fence {

// Makes all calls to SQLite go to this copy, until the matching leave_host(). false, with a
// message unless that is nullptr: they go to another one, which has connections open.
bool join_host(const sqlite3_api_routines* api, char** message) noexcept;
// Once more, for who has joined.
void rejoin_host() noexcept;
void leave_host() noexcept;

}  // namespace fence

#endif
