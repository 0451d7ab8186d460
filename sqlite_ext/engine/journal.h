// Can main be fenced? That depends on its journal mode and on how the file was opened.
#ifndef FENCE_SQLITE_EXT_JOURNAL_H
#define FENCE_SQLITE_EXT_JOURNAL_H

#include <string_view>

#include "core/base/refusal.h"
#include "sqlite_ext/base/sqlite.h"

namespace fence {

class Call;
struct Connection;

struct JournalMode {
  char name[16] = {0};  // The longest is "truncate".

  bool is(std::string_view other) const { return other == name; }
};

// Returns the WAL of main, or else its rollback journal. It is null if none is open.
const sqlite3_file* open_journal(sqlite3* db);

// Returns the journal mode of main.
JournalMode read_journal_mode(Call& call);

// These say how main's file was opened, so main must have one.
bool opened_without_locks(Connection* connection);
bool opened_as_immutable(Connection* connection);

// Says why main cannot be fenced, or returns null. No promise holds on a VFS without locks, or with
// a journal that does not survive a crash. A database in memory is private to its process, so it is
// served.
const Reason* storage_fault(Connection* connection, const JournalMode& mode);

// Fails with ZF012 for that reason.
void check_storage(Call& call);

// Before the COMMIT of a transaction that has the write lock: ZF012 if its WAL was deleted.
void check_wal_at_commit(Call& call);

// Before the connection closes. The last checkpoint would copy a deleted WAL over the commits of
// other processes, and then delete their WAL.
void check_wal_at_close(Connection* connection);

// What check_storage remembers. SQLite prepares PRAGMA journal_mode anew each time that it runs, so
// it is not asked while the WAL that was seen last is open: no other mode has one.
class CheckedStorage {
 public:
  void check(Call& call);
  // Call this when main has been read or locked since check. Only then is it sure that its WAL has
  // been opened.
  void opened(sqlite3* db);
  bool in_wal() const { return wal_ != nullptr; }

 private:
  bool wal_named_ = false;  // The pragma has named it, but it has not been seen yet.
  // These are only compared, because they may be gone.
  const sqlite3_file* wal_ = nullptr;
  const sqlite3_io_methods* methods_ = nullptr;
};

}  // namespace fence

#endif
