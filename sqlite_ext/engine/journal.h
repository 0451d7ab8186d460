// Can main be fenced? That depends on its journal mode and on how the file was opened.
#ifndef FENCE_SQLITE_EXT_JOURNAL_H
#define FENCE_SQLITE_EXT_JOURNAL_H

#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

// Longest name of a journal mode ("truncate"), and room to spare.
struct JournalMode {
  char name[16] = {0};
};

// The WAL of main, or else its rollback journal; nullptr: none is open.
const sqlite3_file* open_journal(sqlite3* db) noexcept;

// The journal mode of main.
bool read_journal_mode(Connection* connection, JournalMode* mode, Failure* failure) noexcept;

// How main's file was opened; main must have one.
bool opened_without_locks(Connection* connection) noexcept;
bool opened_as_immutable(Connection* connection) noexcept;

// Why main cannot be fenced, or nullptr. Locks are Fence's ground: a VFS without
// them, or a journal that a crash does not survive, holds no promise. A database
// in memory is private to its process and is served.
const Reason* storage_fault(Connection* connection, const JournalMode& mode) noexcept;

// ZF012 with that reason.
bool check_storage(Connection* connection, Failure* failure) noexcept;

// Before the COMMIT of a transaction that has the write lock: ZF012 if its WAL was deleted.
bool check_wal_at_commit(Connection* connection, Failure* failure) noexcept;

// Before the connection closes. The last checkpoint would copy a deleted WAL over the commits of
// other processes, and then delete their WAL.
void check_wal_at_close(Connection* connection) noexcept;

// What check_storage remembers. SQLite prepares PRAGMA journal_mode anew each time that it runs, so
// it is not asked while the WAL that was seen last is open: no other mode has one.
class CheckedStorage {
 public:
  bool check(Connection* connection, Failure* failure) noexcept;
  // main was read or locked since check. Only now is it sure that its WAL has been opened.
  void opened(sqlite3* db) noexcept;
  bool in_wal() const noexcept { return wal_ != nullptr; }

 private:
  bool wal_named_ = false;  // by the pragma, and not yet seen
  // Compared, never followed: they may be gone.
  const sqlite3_file* wal_ = nullptr;
  const sqlite3_io_methods* methods_ = nullptr;
};

}  // namespace fence

#endif
