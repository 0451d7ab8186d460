// Fence's part in the transactions of a connection. A TEMP virtual table is
// enlisted in each transaction that Fence has a say in: SQLite then asks it at
// COMMIT, where a refusal that the application has swallowed is raised again.
//
// TEMP, because enlisting a table of main would take main's write lock: a stale
// caller must be told so even while somebody else writes, and must not sit on
// the lock afterwards.
#ifndef FENCE_SQLITE_EXT_TRANSACTION_H
#define FENCE_SQLITE_EXT_TRANSACTION_H

#include "core/base/refusal.h"
#include "core/lease/lease.h"
#include "sqlite_ext/engine/call.h"
#include "sqlite_ext/txn/known_logs.h"

namespace fence {

enum class Ending : unsigned char;

// When an asserted delegation ceases to count, as a number whose order is that of time. A
// transaction that writes holds main's write lock, and its snapshot was the newest: nobody can have
// renewed, recalled or taken over the key since. So at its commit only the clock is asked.
struct DelegationEnd {
  int64_t ms = 0;
  bool recalled = false;  // It was asked back, and would have lasted longer.

  int64_t packed() const { return ms * 2 + (recalled ? 1 : 0); }
  static DelegationEnd unpack(int64_t packed) { return {packed / 2, packed % 2 != 0}; }
};

struct Transaction {
  // SQLite asks through this table at COMMIT. It is null while none is enlisted.
  sqlite3_vtab* carrier = nullptr;
  bool doomed = false;
  KeptRefusal first;  // This refusal has doomed it.
  // If the refused key was claimed in this transaction: the size of `claims` with that claim on
  // top. Rolling it back ends the doom. Otherwise 0.
  size_t doomed_claim = 0;
  int level = 0;  // So many savepoints are open.
  // Something was written to main: from here on its journal mode is settled.
  bool journal_settled = false;
  // The schema was compared with what is remembered of protected tables.
  bool tables_compared = false;
  // The same, in the current statement.
  bool statement_compared = false;
  // Changes at least with each statement that fires triggers, and is never used again.
  uint64_t statement_number = 0;
  Maybe<uint64_t> no_drop;  // the last of these numbers at which no DROP TABLE was running
  // It changes ownership, so its COMMIT is flushed.
  bool durable = false;
  // It has begun a new incarnation, which a ROLLBACK would undo.
  bool began_life = false;
  // It has raised the life's counter for a place in line, which a ROLLBACK would undo.
  bool took_place = false;
  Maybe<LockSecret> lock_secret;  // Its first lock or try makes it.
  AssertedKeys keys;
  AssertedKeys claims;    // keys taken over or deleted, each with its position here, from 1
  AssertedKeys releases;  // keys that lose the owner of this epoch at COMMIT
  AssertedKeys shards;    // by their space and their number as text
  AssertedKeys locks;     // delegations, each with when it ends (see DelegationEnd)
  // The key of the first call that has repeated another transaction's, and the refusal for it.
  AssertedKeys repeated;
  KeptRefusal repeat;
  AssertedKeys marked;  // keys on which it has stored the tick or the date of a job's run
  // Under an empty name, the lowest rowid of the entries that it has stored. SQLite numbers a new
  // row above all others, so the entries of earlier transactions are below it.
  AssertedKeys first_entry;
  // Protected tables, by their stored name and with an empty namespace.
  AssertedKeys overrides;
  AssertedKeys warned;    // whose warned_at is up to date
  AssertedKeys reported;  // to sqlite3_log, which no ROLLBACK TO undoes
  KnownLogs logs;

  bool enlisted() const { return carrier != nullptr; }
  bool has_asserted() const { return keys.size() + shards.size() + locks.size() > 0; }
  void clear();
};

// Is a statement that reads tables running? After BEGIN, SQLite does not tell that of the one that
// calls Fence, so only others count.
bool may_have_reader(sqlite3* db);

// Creates the table ahead of its first use, if no transaction is open. A CREATE aborts the
// connection's running statements, and so does every later rollback in its transaction.
void prepare_transaction_table(Connection* connection);

// Puts the table into the current transaction, and creates it if it is missing.
void enlist(Call& call);

// From here on the current transaction cannot commit: COMMIT fails with ZF009 and everything is
// rolled back, whatever savepoints are rolled back before. The exceptions are the savepoint that
// began it, and a refusal on a key that it has claimed: see doomed_claim.
void doom(Connection* connection, const Refusal& first);

// Call this if another transaction has stored the call's entry or mark. COMMIT then raises the
// first such refusal if this transaction has written rows.
void note_repeat(Call& call, const Refusal& refusal);

// Pushes a key onto one of the transaction's stacks, at the current savepoint. It does nothing
// after a failure, and fails without memory.
void remember(Call& call, AssertedKeys& stack, const LogName& name, int64_t number);

// Ends the transaction that is open, if there is one, and keeps nothing of it. It also works after
// a failure, and when the application has interrupted the connection.
void roll_back(Connection* connection);

// Leaves the key without an owner, if it still has the one of that epoch.
void release_key(Call& call, const LogName& name, int64_t epoch, Ending ending);

// Fails with ZF009 if the current transaction is doomed.
void check_not_doomed(Call& call);

int register_transaction_table(Connection* connection);

}  // namespace fence

#endif
