// What Fence knows of one database connection. Made when the extension is
// loaded, freed when its last function and module are gone.
#ifndef FENCE_SQLITE_EXT_CONNECTION_H
#define FENCE_SQLITE_EXT_CONNECTION_H

#include "core/base/name.h"
#include "core/base/recent_answers.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/base/sqlite.h"
#include "sqlite_ext/engine/asserted_keys.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/defensive.h"
#include "sqlite_ext/engine/delegation_seal.h"
#include "sqlite_ext/engine/durability.h"
#include "sqlite_ext/engine/failure.h"
#include "sqlite_ext/engine/guard.h"
#include "sqlite_ext/engine/journal.h"
#include "sqlite_ext/engine/statements.h"
#include "sqlite_ext/engine/wal_index.h"

namespace fence {

// What of Fence does SQLite reach on this connection? An application can put functions,
// modules and an authorizer of its own in the place of Fence's, and no interface tells.
// So SQLite is led there, and Fence's own code notes that it was called.

struct Connection;

struct Probe {
  bool active = false;
  // How often each kind was called since.
  int authorizer = 0;
  int functions = 0;
  int modules = 0;
};

// Is Fence's authorizer asked?
bool authorizer_reached(Connection* connection) noexcept;
// Is every call of this SQL one of a function of Fence that notes it?
bool functions_reached(Connection* connection, const char* sql, int calls) noexcept;
// What does this name find in a schema, "main" or "temp"? unknown: the application's
// authorizer does not let anybody look.
enum class Found : unsigned char { nothing, own, foreign, unknown };
Found find_table(Connection* connection, const char* schema, const char* name) noexcept;

// The texts of a refusal that is about a shard.
struct ShardNames {
  char space[longest_name];
  char address[longest_name];
};

struct Transaction;
class ApplicationWrites;
class Loan;
class ProtectedTables;

struct Connection {
  Connection(Transaction& of_txn, ApplicationWrites& of_writes, Loan& of_loan,
             ProtectedTables& of_protect)
      : transaction(of_txn), writes(of_writes), loan(of_loan), protected_tables(of_protect) {}

  // These four belong to later folders, so make_connection allocates them.
  Transaction& transaction;
  ApplicationWrites& writes;
  Loan& loan;
  ProtectedTables& protected_tables;

  sqlite3* db = nullptr;
  int references = 1;

  sqlite3_stmt* statements[static_cast<size_t>(Sql::count_)] = {};
  bool statements_owned = false;
  Connection* side = nullptr;  // see txn/side_connection.h

  Ticket ticket;
  uint64_t own_rows = 0;  // that Fence has written since KnownLogs last looked
  bool transaction_table_tried = false;
  bool own_transaction = false;  // A write runs in a transaction that Fence has begun for it.
  RecentWriters writers;
  CheckedStorage storage;
  WalIndex wal_index;

  // What the application has seen: a file of a lower generation is an older copy.
  int64_t min_generation = 0;
  Evidence evidence;
  BootId boot;  // of this life of the machine; zeros: not yet read
  FileStatus file_status;
  bool file_noted = false;
  FileMark file;
  bool file_known = false;
  // The last token of record locks that was read or given out: a file that falls behind it was
  // restored.
  int64_t incarnation_seen = 0;
  int64_t counter_seen = 0;
  LockWatch lock_watch;
  AssertedKeys live_counts;             // see has_room
  ChangedSynchronous owed_synchronous;  // see return_synchronous
  // Of the refusal of a call: its space and an address live on while the call fails.
  ShardNames shard_names;

  // Fence's own SQL is running or being prepared (for the authorizer).
  bool armed = false;
  bool authorizer = false;
  Defensive defensive = Defensive::settled;
  bool repairs_at_load = false;  // see repair_at_load
  Probe probe;
  // A call of Fence is under way: another one from inside it (a function of the
  // application in a trigger, a progress handler) would share its statements.
  bool in_call = false;
};

// Returns null without memory. These two are defined in entry.cc, which knows all folders.
Connection* make_connection();
void free_connection(Connection* connection);

void close_side(Connection* connection) noexcept;

// For the destructors of functions and modules: each holds one reference.
void release_connection(void* connection) noexcept;

// Whether a transaction of the application is open. A statement that is writing around the call
// counts, to whatever schema, because the call is then a part of its transaction.
inline bool in_transaction(sqlite3* db) {
  return sqlite3_get_autocommit(db) == 0 || sqlite3_txn_state(db, nullptr) == SQLITE_TXN_WRITE;
}

// SQLite numbers main 0 and temp 1. From version 3.39 on, it names a schema without a statement.
constexpr int first_attached = 2;
inline bool can_name_schemas() { return sqlite3_libversion_number() >= 3039000; }

// It is also false if this SQLite cannot tell without a statement.
inline bool none_attached(sqlite3* db) {
  return can_name_schemas() && sqlite3_db_name(db, first_attached) == nullptr;
}

}  // namespace fence

#endif
