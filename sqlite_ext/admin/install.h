// What fence_install makes in a file, as SQL.
#ifndef FENCE_SQLITE_EXT_INSTALL_H
#define FENCE_SQLITE_EXT_INSTALL_H

#include "sqlite_ext/base/sqlite.h"

namespace fence {

struct Connection;
class Failure;

namespace scripts {
// Format 1, in this order.
extern const char* const tables;
extern const char* const triggers;
extern const char* const views;
// What format 2 adds.
extern const char* const protected_tables;
// What format 3 adds.
extern const char* const shards;
// What format 4 adds.
extern const char* const delegations;
}  // namespace scripts

// A way out that needs no memory. After a change of the schema ROLLBACK has to be prepared anew,
// which fails once memory has run out, until the outermost statement ends: the transaction
// would stay open. But SQLite rolls back by itself where a statement that reads ends then.
class OpenReader {
 public:
  explicit OpenReader(sqlite3* db) noexcept;
  ~OpenReader() { sqlite3_finalize(statement_); }
  OpenReader(const OpenReader&) = delete;
  OpenReader& operator=(const OpenReader&) = delete;

 private:
  sqlite3_stmt* statement_ = nullptr;
};

// Prepares anew what the end of the transaction needs, as long as that way is open.
bool prepare_end(Connection* connection, Failure* failure) noexcept;

// Runs SQL as Fence's own.
bool run_script(Connection* connection, const char* script, Failure* failure) noexcept;

// The marker, made anew behind the triggers.
bool make_marker(Connection* connection, Failure* failure) noexcept;

// Switches DEFENSIVE on where loading withheld it because the marker stood wrong.
void return_defensive(Connection* connection) noexcept;

}  // namespace fence

#endif
