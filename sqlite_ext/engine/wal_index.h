// Does the connection still share its WAL with other processes?
//
// A process loses its locks on a file when it closes any descriptor of it. The next process that
// closes the database then takes itself for the last one, and deletes the WAL and its index, the
// -shm file. SQLite notices nothing: it goes on with the deleted files, where no successor's claim
// appears, and at close it copies them over the successor's pages.
#ifndef FENCE_SQLITE_EXT_WAL_INDEX_H
#define FENCE_SQLITE_EXT_WAL_INDEX_H

#include <cstdint>

#include "core/base/refusal.h"
#include "sqlite_ext/base/sqlite.h"

namespace fence {

struct Connection;

class WalIndex {
 public:
  // For a connection in WAL mode. It costs one system call while the -shm file stays the same.
  bool is_deleted(Connection* connection) noexcept;
  // The same while the connection closes, when it can run no statement.
  bool is_deleted_at_close(sqlite3* db) const noexcept;
  // Has any check found the connection in WAL mode?
  bool is_watched() const noexcept { return watched_; }

 private:
  bool is_known_file_deleted() const noexcept;
  Maybe<bool> is_own_mapping_deleted(Connection* connection) const noexcept;

  bool watched_ = false;
  bool deleted_ = false;
  Maybe<uint64_t> inode_;  // of the file that had the name when the index was last found intact
};

}  // namespace fence

#endif
