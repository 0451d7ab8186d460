// The transaction of one fenced write: which lock is taken when, and what
// becomes of it when the write is refused.
//
// SQLite has one writer, so what is decided under its write lock holds until the
// commit. The order in which the lock is taken matters:
//   autocommit           BEGIN IMMEDIATE inside the call. If somebody else is
//                        writing, one read still tells a stale caller so: epochs
//                        only rise, so "stale" is final in any snapshot.
//   BEGIN, nothing read  the lock first: once a read is open SQLite never calls
//                        the busy handler, and an old snapshot never heals.
//   BEGIN, and read      judge what the snapshot shows, then the lock; SQLite
//                        answers SQLITE_BUSY_SNAPSHOT if the snapshot is old.
//   writing already      nothing to take.
#ifndef FENCE_SQLITE_EXT_WRITE_SCOPE_H
#define FENCE_SQLITE_EXT_WRITE_SCOPE_H

#include "core/base/layer.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/durability.h"
#include "sqlite_ext/engine/journal.h"
#include "sqlite_ext/state/log_store.h"

namespace fence {

// What a write reports besides its failure.
struct WriteProgress {
  // Something was written: after a failure the transaction must not keep it.
  bool partial = false;
};

namespace reasons {
extern const Reason partial_write;
}  // namespace reasons

// BEGIN with main's write lock; false: failed. COMMIT if done, else ROLLBACK.
bool begin_own(Connection* connection, Failure* failure) noexcept;
bool end_own(Connection* connection, bool done, Failure* failure) noexcept;

// Takes main's write lock in the transaction of the application.
bool lock_main(Connection* connection, Failure* failure) noexcept;

// What a refusal of ownership does to the application's transaction. One that a claim gets says
// nothing about the transaction's writes.
enum class OnRefusal : unsigned char { doom, go_on };

// Dooms the application's transaction if the failure of a write demands it.
void settle_joined(Connection* connection, const WriteProgress& progress, const Failure& failure,
                   OnRefusal on_refusal = OnRefusal::doom) noexcept;

// Fails (ZF012) where the application has a transaction open: for calls that are
// a transaction of their own.
bool check_alone(Connection* connection, Failure* failure,
                 const Reason& reason = reasons::claim_in_transaction) noexcept;

// Runs a write. judge(Failure*) reads and decides without writing; it is asked
// before the lock is taken where the order above says so, and must answer false
// when it refuses. write(WriteProgress*, Failure*) judges again under the lock,
// then writes.
template <typename Judge, typename Write>
bool run_write(Connection* connection, Judge judge, Write write, Failure* failure,
               OnRefusal on_refusal = OnRefusal::doom) noexcept {
  Transaction& transaction = connection->transaction;
  if (!transaction.journal_settled && !check_storage(connection, failure)) {
    return false;
  }
  WriteProgress progress;
  const auto refuse_stale = [&] {
    Failure stale;
    if (layer(Layer::fallback_read) && !judge(&stale) && stale.dooms()) {
      *failure = stale;
    }
    return false;
  };
  if (!in_transaction(connection->db)) {
    if (begin_own(connection, failure)) {
      connection->storage.opened(connection->db);
      return end_own(connection, write(&progress, failure), failure);
    }
    return failure->is_busy() && refuse_stale();
  }
  const bool done = [&] {
    if (!enlist(connection, failure)) {
      return refuse_stale();
    }
    if (sqlite3_txn_state(connection->db, "main") == SQLITE_TXN_READ && !judge(failure)) {
      return false;
    }
    return lock_main(connection, failure) && write(&progress, failure);
  }();
  if (done) {
    connection->storage.opened(connection->db);
    transaction.journal_settled |= transaction.enlisted() && progress.partial;
  } else {
    settle_joined(connection, progress, *failure, on_refusal);
  }
  return done;
}

// A way out that needs no memory. After a change of the schema ROLLBACK has to be prepared anew,
// which fails once memory has run out, until the outermost statement ends: the transaction
// would stay open. But SQLite rolls back by itself where a statement that reads ends then.
class OpenReader {
 public:
  explicit OpenReader(sqlite3* db) noexcept;
  ~OpenReader() { sqlite3_finalize(statement_); }
  OpenReader(const OpenReader&) = delete;
  OpenReader& operator=(const OpenReader&) = delete;

  bool is_open() const noexcept { return sqlite3_stmt_busy(statement_) != 0; }

 private:
  sqlite3_stmt* statement_ = nullptr;
};

// Prepares anew what the end of the transaction needs, as long as that way is open.
bool prepare_end(Connection* connection, Failure* failure) noexcept;

// Calls that are a transaction of their own, flushed to disk when they return: what
// they change must not come back after a power cut.

// As run_write, but refused (ZF012) while a transaction is open.
template <typename Judge, typename Write>
bool run_alone(Connection* connection, Judge judge, Write write, Failure* failure) noexcept {
  if (!check_alone(connection, failure)) {
    return false;
  }
  const DurableCommit durable(connection, failure);
  const auto write_and_flush = [&](WriteProgress* progress, Failure* refused) {
    const int before = sqlite3_total_changes(connection->db);
    return write(progress, refused) &&
           (sqlite3_total_changes(connection->db) != before || force_flush(connection, refused));
  };
  return durable.ready() && run_write(connection, judge, write_and_flush, failure);
}

// For what is decided under the lock alone.
template <typename Write>
bool run_alone(Connection* connection, Write write, Failure* failure) noexcept {
  return run_alone(
      connection, [](Failure*) { return true; }, write, failure);
}

// A change of ownership: as run_alone, or as part of the application's transaction, whose COMMIT
// is then flushed.
template <typename Judge, typename Write>
bool run_durably(Connection* connection, Judge judge, Write write, Failure* failure,
                 OnRefusal on_refusal) noexcept {
  if (!in_transaction(connection->db)) {
    return run_alone(connection, judge, write, failure);
  }
  const bool done = run_write(connection, judge, write, failure, on_refusal);
  connection->transaction.durable |= done;
  return done;
}

// The same for calls about record locks whose effect may end with the machine: in WAL mode no flush
// is waited for.
template <typename Write>
bool run_quickly(Connection* connection, Write write, Failure* failure) noexcept {
  const QuickCommit quick(connection);
  return run_write(
      connection, [](Failure*) { return true; }, write, failure);
}

// For a write that finds out under the lock whether it must be flushed. run(can_flush) returns
// false without a failure if it must and cannot, and is then repeated in a transaction that can.
template <typename Run>
bool flush_if_needed(Connection* connection, Run run, Failure* failure) noexcept {
  if (in_transaction(connection->db)) {
    return run(true);
  }
  if (const QuickCommit quick(connection); run(false) || failure->failed()) {
    return !failure->failed();
  }
  const DurableCommit durable(connection, failure);
  return durable.ready() && run(true);
}

// A write to one key by its owner, or without an epoch where the mode allows it:
// appends, trims, values. The one path that all of them take.

// Reads the log and decides whether the caller may write to it. rule: what the namespace's mode
// is asked.
bool judge_writer(Connection* connection, const OwnerCall& call, LogState* log, Failure* failure,
                  ModeRule rule = judge_mode) noexcept;

// One epoch of a key in a transaction of the application: is it the one that the
// transaction has used before? The calls that follow are told it by remember_epoch.
bool check_epoch_used(Connection* connection, const OwnerCall& call, Failure* failure) noexcept;
bool remember_epoch(Connection* connection, const OwnerCall& call, Failure* failure) noexcept;

// The call has taken the key over or deleted it. That asserts the key, in place of any earlier
// assertion, until it is rolled back. The earlier one need not be checked again: SQLite gives no
// write lock to a transaction whose snapshot another commit has outdated.
bool remember_claim(Connection* connection, const OwnerCall& call, Failure* failure) noexcept;

// Before the content of an unfenced call: a key that does not live begins to, and
// nobody owns it.
bool bring_to_life(Connection* connection, const OwnerCall& call, LogState* log,
                   WriteProgress* progress, Failure* failure) noexcept;

// Returns `done`. A refusal is named before the transaction is doomed by it.
inline bool name_refusal(const OwnerCall& call, bool done, Failure* failure) noexcept {
  if (!done) {
    failure->name_key(call.name.ns, call.name.key);
  }
  return done;
}

// judge(LogState*, Failure*) is judge_writer, or more than that; write(LogState*,
// WriteProgress*, Failure*) goes on from there under main's write lock.
template <typename Judge, typename Write>
bool run_owner_write(Connection* connection, const OwnerCall& call, Judge judge, Write write,
                     Failure* failure) noexcept {
  const auto decide = [&](LogState* log, Failure* refused) {
    return check_epoch_used(connection, call, refused) && judge(log, refused);
  };
  const auto ask = [&](Failure* stale) {
    LogState log;
    return name_refusal(call, decide(&log, stale), stale);
  };
  const auto act = [&](WriteProgress* progress, Failure* refused) {
    LogState log;
    return name_refusal(call,
                        decide(&log, refused) && remember_epoch(connection, call, refused) &&
                            write(&log, progress, refused),
                        refused);
  };
  return name_refusal(call, run_write(connection, ask, act, failure), failure);
}

template <typename Write>
bool run_owner_write(Connection* connection, const OwnerCall& call, Write write,
                     Failure* failure) noexcept {
  const auto judge = [&](LogState* log, Failure* refused) {
    return judge_writer(connection, call, log, refused);
  };
  return run_owner_write(connection, call, judge, write, failure);
}

}  // namespace fence

#endif
