// What Fence knows of one database connection. Made when the extension is
// loaded, freed when its last function and module are gone.
#ifndef FENCE_SQLITE_EXT_CONNECTION_H
#define FENCE_SQLITE_EXT_CONNECTION_H

#include "core/base/name.h"
#include "core/base/recent_answers.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/base/sqlite.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/defensive.h"
#include "sqlite_ext/engine/delegation_seal.h"
#include "sqlite_ext/engine/durability.h"
#include "sqlite_ext/engine/failure.h"
#include "sqlite_ext/engine/guard.h"
#include "sqlite_ext/engine/journal.h"
#include "sqlite_ext/engine/statements.h"
#include "sqlite_ext/engine/wal_index.h"
#include "sqlite_ext/protect/protected_tables.h"
#include "sqlite_ext/txn/application_writes.h"
#include "sqlite_ext/txn/loan.h"
#include "sqlite_ext/txn/transaction.h"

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

struct Connection {
  sqlite3* db = nullptr;
  int references = 0;

  sqlite3_stmt* statements[static_cast<size_t>(Sql::count_)] = {};
  bool statements_owned = false;
  Connection* side = nullptr;  // see txn/side_connection.h

  Ticket ticket;
  ProtectedTables protected_tables;
  Transaction transaction;
  ApplicationWrites writes;
  Loan loan;
  bool transaction_table_tried = false;
  bool own_transaction = false;  // between begin_own and end_own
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
  AssertedKeys live_counts;  // see has_room
  OwedSynchronous owed_synchronous;
  // Of the refusal of a call: its space and an address live on while the call fails.
  ShardNames shard_names;
  // The current call's key, if it is a number. A refusal points here until the call has ended.
  KeyDigits key_digits;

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

void close_side(Connection* connection) noexcept;

// For the destructors of functions and modules: each holds one reference.
void release_connection(void* connection) noexcept;

// What a call answers in a doomed transaction: ZF009 at once, whatever else is
// wrong with it, or (calls that only look) what it answers otherwise.
enum class WhenDoomed : unsigned char { refused, answered };

// Whether a refusal of the call is evidence of somebody who is not the owner and goes on.
enum class Intent : unsigned char { acts, asks };

// Marks one call; refuses a call from inside another (ZF012). When the call ends with a
// failure, it is noted for fence_refusals.
class CallScope {
 public:
  CallScope(Connection* connection, Failure* failure, WhenDoomed when_doomed = WhenDoomed::refused,
            Intent intent = Intent::acts) noexcept;
  ~CallScope();
  CallScope(const CallScope&) = delete;
  CallScope& operator=(const CallScope&) = delete;

  bool entered() const noexcept { return entered_; }

 private:
  Connection* connection_;
  const Failure* failure_;
  Intent intent_;
  bool marked_;
  bool entered_ = false;
  LimitScope limits_;
  OwnWrites own_writes_;
  // Inserting into Fence's tables must not change what the application sees.
  sqlite3_int64 last_rowid_;
};

namespace reasons {
extern const Reason nested_call;
}  // namespace reasons

}  // namespace fence

#endif
