#include "sqlite_ext/txn/write_scope.h"

#include "core/base/layer.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/query.h"

namespace fence {

namespace {

const Reason partial_write = {
    Code::transaction_refused,
    "transaction is rollback-only because a SQLite error interrupted one of Fence's writes",
    "run ROLLBACK, then retry the whole transaction"};

constexpr auto nothing_to_judge = [](Call& /*unused*/) {};

// BEGIN IMMEDIATE would also lock every attached file.
void begin_on_main(Call& call) {
  if (!none_attached(call.db())) {
    Attempt deferred(call);
    PlainQuery(deferred, Sql::begin_deferred).run();
    PlainQuery(deferred, Sql::lock).run();
    const int rc = deferred.failure().rc() & 0xff;
    if (rc != SQLITE_ERROR && rc != SQLITE_AUTH) {
      return call.adopt(deferred);
    }
    // Fence's table is missing or forbidden. The caller installs it, or finds out why.
    roll_back(call.connection());
  }
  PlainQuery(call, Sql::begin).run();
}

// Begins a transaction of Fence's own, with main's write lock. After a failure, none is open.
void begin_own(Call& call) {
  // They are prepared now, so that roll_back can rely on them.
  for (const Sql way_out : {Sql::any_write, Sql::rollback}) {
    const PlainQuery prepared(call, way_out);
  }
  if (!call.ok()) {
    return;
  }
  begin_on_main(call);
  if (!call.ok()) {
    roll_back(call.connection());  // A BEGIN that is interrupted at its end fails, and has begun.
  }
}

// Commits that transaction if the write is done, and otherwise rolls it back.
void end_own(Call& call, WriteOutcome outcome) {
  if (outcome == WriteOutcome::done) {
    check_wal_at_commit(call);
    PlainQuery(call, Sql::commit).run();
  }
  if (outcome != WriteOutcome::done || !call.ok()) {
    roll_back(call.connection());  // SQLite may have done so, after a full disk or a commit hook.
  }
}

// Takes main's write lock in the application's transaction.
void lock_main(Call& call) {
  if (sqlite3_txn_state(call.db(), "main") != SQLITE_TXN_WRITE) {
    Query(call, Sql::lock).run();
  }
}

// For a call that did not get the lock: a stale caller learns that instead.
void prefer_refusal(Call& call, Judge judge) {
  if (layer(Layer::fallback_read)) {
    Attempt read(call, Attempt::DespiteFailure());
    judge(read);
    if (read.failure().dooms()) {
      call.replace_failure(read);
    }
  }
}

WriteOutcome write_alone(Call& call, Judge judge, Write write) {
  begin_own(call);
  if (!call.ok()) {
    if (call.failure().is_busy()) {
      prefer_refusal(call, judge);
    }
    return WriteOutcome::done;
  }
  call.connection()->storage.opened(call.db());
  call.connection()->own_transaction = true;
  const WriteOutcome outcome = write();
  call.connection()->own_transaction = false;
  end_own(call, outcome);
  return outcome;
}

WriteOutcome write_joined(Call& call, Judge judge, Write write, OnRefusal on_refusal) {
  enlist(call);
  if (!call.ok()) {
    prefer_refusal(call, judge);
  } else if (sqlite3_txn_state(call.db(), "main") == SQLITE_TXN_READ) {
    judge(call);
  }
  lock_main(call);
  const WriteOutcome outcome = call.ok() ? write() : WriteOutcome::done;
  if (call.ok()) {
    call.connection()->storage.opened(call.db());
    call.transaction().journal_settled |= call.take_written() && call.transaction().enlisted();
  } else {
    settle_joined(call, on_refusal);
  }
  return outcome;
}

// With PRAGMA read_uncommitted, a connection that shares its cache sees claims that may yet be
// undone. Under the lock there are none.
void lock_dirty_reads(Call& call) {
  if (call.ok() && sqlite3_txn_state(call.db(), "main") == SQLITE_TXN_WRITE) {
    call.connection()->storage.opened(call.db());
  } else if (Attempt attempt(call); ask_number(attempt, Sql::read_uncommitted) != 0) {
    lock_main(call);
  }
}

}  // namespace

WriteOutcome run_write(Call& call, Judge judge, Write write, OnRefusal on_refusal) {
  if (!call.transaction().journal_settled) {
    check_storage(call);
  }
  if (!call.ok()) {
    return WriteOutcome::done;
  }
  call.take_written();  // An earlier write of the same call has been settled.
  return in_transaction(call.db()) ? write_joined(call, judge, write, on_refusal)
                                   : write_alone(call, judge, write);
}

WriteOutcome run_write(Call& call, Write write, OnRefusal on_refusal) {
  return run_write(call, nothing_to_judge, write, on_refusal);
}

void run_alone(Call& call, Judge judge, Write write) {
  check_alone(call);
  const DurableCommit durable(call);
  run_write(call, judge, [&] {
    const int before = sqlite3_total_changes(call.db());
    write();
    if (sqlite3_total_changes(call.db()) == before) {
      force_flush(call);
    }
  });
}

void run_alone(Call& call, Write write) { run_alone(call, nothing_to_judge, write); }

void run_durably(Call& call, Judge judge, Write write, OnRefusal on_refusal) {
  if (!in_transaction(call.db())) {
    return run_alone(call, judge, write);
  }
  run_write(call, judge, write, on_refusal);
  call.transaction().durable |= call.ok();
}

WriteOutcome run_quickly(Call& call, Write write) {
  const QuickCommit quick(call);
  return run_write(call, write);
}

void flush_if_needed(Call& call, FunctionRef<WriteOutcome(bool)> run) {
  if (!call.ok()) {
    return;
  }
  if (in_transaction(call.db())) {
    run(true);
    return;
  }
  if (const QuickCommit quick(call); run(false) == WriteOutcome::done) {
    return;
  }
  if (const DurableCommit durable(call); call.ok()) {
    run(true);
  }
}

void check_alone(Call& call, const Reason& reason) {
  call.require(!layer(Layer::claim_alone) || !in_transaction(call.db()), reason);
}

void settle_joined(Call& call, OnRefusal on_refusal) {
  if (call.failure().dooms() && on_refusal == OnRefusal::doom) {
    doom(call.connection(), call.failure().refusal());
  } else if (!call.ok() && call.take_written()) {
    // It is ZF009 and not ZF020, because an error such as a full disk is not tampering.
    Refusal refusal;
    refusal.reason = &partial_write;
    doom(call.connection(), refusal);
  }
}

OpenReader::OpenReader(Call& call) {
  constexpr const char* sql = "SELECT count(*) FROM main.sqlite_schema";
  if (call.ok() && sqlite3_prepare_v2(call.db(), sql, -1, &statement_, nullptr) == SQLITE_OK) {
    sqlite3_step(statement_);
  }
}

void prepare_end(Call& call) {
  if (call.ok()) {
    drop_statements(call.connection());
  }
  for (const Sql end : {Sql::commit, Sql::rollback, Sql::any_write}) {
    const PlainQuery prepared(call, end);
  }
}

// A statement that writes in autocommit is a transaction too, but it ends before another begins.
// So UPDATE ... WHERE fence_assert(...) is refused. SQLite may skip the call when no row matches,
// and a stale writer would then see zero rows instead of a refusal.
void enter_block(Call& call) {
  call.require(sqlite3_get_autocommit(call.db()) == 0 || !layer(Layer::assert_inside),
               reasons::assert_outside);
  if (!call.transaction().journal_settled) {
    check_storage(call);
  }
  enlist(call);
  lock_dirty_reads(call);
}

void doom_if_refused(Call& call) {
  if (call.failure().dooms() && call.failure().code() != Code::transaction_refused) {
    doom(call.connection(), call.failure().refusal());
  }
}

}  // namespace fence
