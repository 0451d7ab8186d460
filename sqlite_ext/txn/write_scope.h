// The transaction of one fenced write: which lock is taken when, and what becomes of the
// transaction if the write is refused.
//
// SQLite has one writer, so what is decided under its write lock holds until the commit. The order
// in which the lock is taken matters:
//   autocommit           BEGIN IMMEDIATE runs inside the call. If somebody else is writing, one
//                        read still tells a stale caller so. Epochs only rise, so "stale" is final
//                        in any snapshot.
//   BEGIN, nothing read  The lock comes first. Once a read is open, SQLite never calls the busy
//                        handler, and an old snapshot never heals.
//   BEGIN, and read      The snapshot is judged, and then the lock is taken. SQLite answers
//                        SQLITE_BUSY_SNAPSHOT if the snapshot is old.
//   writing already      There is nothing to take.
//
// None of the functions here does anything, or calls a lambda, in a call that has failed.
#ifndef FENCE_SQLITE_EXT_WRITE_SCOPE_H
#define FENCE_SQLITE_EXT_WRITE_SCOPE_H

#include "core/state/ownership.h"
#include "sqlite_ext/base/function_ref.h"
#include "sqlite_ext/engine/call.h"
#include "sqlite_ext/txn/transaction.h"

namespace fence {

// A write that finds under the lock that it must be flushed, and cannot be, returns needs_flush.
// Its transaction is then rolled back. Any other write returns nothing, which counts as `done`.
enum class WriteOutcome : unsigned char { done, needs_flush };

// Reads and refuses, without writing. It is asked before the lock is taken, where the order above
// says so. It must use the call that it is given, which may be an Attempt.
using Judge = FunctionRef<void(Call&)>;
// Judges again under the lock, and then writes.
using Write = FunctionRef<WriteOutcome()>;

// Says what a refusal of ownership does to the application's transaction. One that a claim gets
// says nothing about the transaction's writes.
enum class OnRefusal : unsigned char { doom, go_on };

// Runs a write under main's write lock, in the application's transaction or in one of its own.
WriteOutcome run_write(Call& call, Judge judge, Write write,
                       OnRefusal on_refusal = OnRefusal::doom);
// The same for what is decided under the lock alone.
WriteOutcome run_write(Call& call, Write write, OnRefusal on_refusal = OnRefusal::doom);

// As run_write, but in a transaction of its own, which is on the disk when it returns. It fails
// with ZF012 while a transaction is open.
void run_alone(Call& call, Judge judge, Write write);
void run_alone(Call& call, Write write);

// For a change of ownership. It is run_alone, or a part of the application's transaction, whose
// COMMIT is then flushed.
void run_durably(Call& call, Judge judge, Write write, OnRefusal on_refusal);

// For calls about record locks, whose effect may end with the machine. In WAL mode, its own commit
// waits for no flush.
WriteOutcome run_quickly(Call& call, Write write);

// For a write that finds out under the lock whether it must be flushed. If run(false) returns
// needs_flush, run(true) repeats it in a transaction that is flushed.
void flush_if_needed(Call& call, FunctionRef<WriteOutcome(bool can_flush)> run);

// Fails with ZF012 if the application has a transaction open.
void check_alone(Call& call, const Reason& reason = reasons::claim_in_transaction);

// Dooms the application's transaction if the call's failure demands it. run_write ends with this.
void settle_joined(Call& call, OnRefusal on_refusal = OnRefusal::doom);

// A way out that needs no memory. After a change of the schema, ROLLBACK has to be prepared again.
// Once memory has run out, that fails until the outermost statement ends, and the transaction would
// stay open. But SQLite rolls back by itself if a statement that reads ends then.
class OpenReader {
 public:
  explicit OpenReader(Call& call);
  ~OpenReader() { sqlite3_finalize(statement_); }
  OpenReader(const OpenReader&) = delete;
  OpenReader& operator=(const OpenReader&) = delete;

  bool is_open() const { return sqlite3_stmt_busy(statement_) != 0; }

 private:
  sqlite3_stmt* statement_ = nullptr;
};

// Prepares again what the end of the transaction needs, while that way out is open.
void prepare_end(Call& call);

// For a call that says under which ownership the transaction writes. It fails with ZF012 if no
// transaction is open. From here on, Fence has a say in it.
void enter_block(Call& call);

// Call this at the end of such a call. A refusal which says that somebody else is the owner dooms
// the transaction.
void doom_if_refused(Call& call);

}  // namespace fence

#endif
