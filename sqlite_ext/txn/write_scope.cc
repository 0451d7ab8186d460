#include "sqlite_ext/txn/write_scope.h"

#include "core/state/ownership.h"
#include "sqlite_ext/engine/file_format.h"

namespace fence {

namespace reasons {
const Reason partial_write = {
    Code::transaction_refused,
    "transaction is rollback-only because a SQLite error interrupted one of Fence's writes",
    "run ROLLBACK, then retry the whole transaction"};
}  // namespace reasons

namespace {

bool run_statement(Connection* connection, Sql sql, Failure* failure) noexcept {
  Use use(connection, sql);
  if (use.run()) {
    return true;
  }
  failure->pass_on(connection->db, use.rc());
  return false;
}

// BEGIN IMMEDIATE would also lock every attached file.
bool begin_on_main(Connection* connection, Failure* failure) noexcept {
  if (!AttachedCopies::none_attached(connection->db)) {
    if (run_statement(connection, Sql::begin_deferred, failure) &&
        run_statement(connection, Sql::lock, failure)) {
      return true;
    }
    const int rc = failure->rc() & 0xff;
    if (rc != SQLITE_ERROR && rc != SQLITE_AUTH) {
      return false;
    }
    // Fence's table is missing or forbidden. The caller installs it, or finds out why.
    *failure = Failure();
    roll_back(connection);
  }
  return run_statement(connection, Sql::begin, failure);
}

// A table that has lost its triggers would accept any key's rows, and the caller would never know.
bool check_tables(Connection* connection, const OwnerCall& call, Failure* failure) noexcept {
  if (!layer(Layer::implied_check) ||
      connection->protected_tables.check_namespace(connection, call.name.ns, failure)) {
    return true;
  }
  failure->name_key(call.name.ns, call.name.key);
  if (failure->dooms()) {
    doom(connection, failure->refusal());  // also for a claim, whose other refusals do not
  }
  return false;
}

}  // namespace

bool begin_own(Connection* connection, Failure* failure) noexcept {
  // So that roll_back can rely on them.
  for (const Sql way_out : {Sql::any_write, Sql::rollback}) {
    const Use use(connection, way_out);
    if (!use.ready()) {
      failure->pass_on(connection->db, use.rc());
      return false;
    }
  }
  if (begin_on_main(connection, failure)) {
    connection->own_transaction = true;
    return true;
  }
  // Cancelled at its end, BEGIN fails and has begun.
  roll_back(connection);
  return false;
}

bool end_own(Connection* connection, bool done, Failure* failure) noexcept {
  connection->own_transaction = false;
  if (done && check_wal_at_commit(connection, failure) &&
      run_statement(connection, Sql::commit, failure)) {
    return true;
  }
  // SQLite may have done so by itself (a full disk, a commit hook).
  roll_back(connection);
  return false;
}

bool lock_main(Connection* connection, Failure* failure) noexcept {
  if (sqlite3_txn_state(connection->db, "main") == SQLITE_TXN_WRITE) {
    return true;
  }
  Use use(connection, Sql::lock);
  if (use.run()) {
    return true;
  }
  refuse_unreadable(connection, use.rc(), failure);
  return false;
}

void settle_joined(Connection* connection, const WriteProgress& progress, const Failure& failure,
                   OnRefusal on_refusal) noexcept {
  if (failure.dooms() && on_refusal == OnRefusal::doom) {
    doom(connection, failure.refusal());
  } else if (progress.partial) {
    Refusal refusal;
    // ZF009 and not ZF020: an error such as a full disk is not tampering.
    refusal.reason = &reasons::partial_write;
    doom(connection, refusal);
  }
}

bool check_alone(Connection* connection, Failure* failure, const Reason& reason) noexcept {
  if (!layer(Layer::claim_alone) || !in_transaction(connection->db)) {
    return true;
  }
  failure->refuse(reason);
  return false;
}

OpenReader::OpenReader(sqlite3* db) noexcept {
  if (sqlite3_prepare_v2(db, "SELECT count(*) FROM main.sqlite_schema", -1, &statement_, nullptr) ==
      SQLITE_OK) {
    sqlite3_step(statement_);
  }
}

bool prepare_end(Connection* connection, Failure* failure) noexcept {
  drop_statements(connection);
  for (const Sql end : {Sql::commit, Sql::rollback, Sql::any_write}) {
    const Use use(connection, end);
    if (!use.ready()) {
      failure->pass_on(connection->db, use.rc());
      return false;
    }
  }
  return true;
}

bool judge_writer(Connection* connection, const OwnerCall& call, LogState* log, Failure* failure,
                  ModeRule rule) noexcept {
  if (!read_log(connection, call, rule, log, failure)) {
    return false;
  }
  const Reason* reason = judge_owner(log->ownership(), call.claimant);
  if (reason != nullptr) {
    failure->refuse(ownership_refusal(reason, log->ownership(), call.claimant));
  }
  return reason == nullptr;
}

bool check_epoch_used(Connection* connection, const OwnerCall& call, Failure* failure) noexcept {
  if (!call.epoch_given()) {
    return true;
  }
  const int64_t* earlier = connection->transaction.keys.find(call.name.ns, call.name.key);
  const Reason* reason =
      earlier == nullptr ? nullptr : judge_same_epoch(*earlier, call.claimant.epoch);
  // Under a claim of this transaction the record decides, as it does in autocommit.
  if (reason == nullptr ||
      connection->transaction.claims.find(call.name.ns, call.name.key) != nullptr) {
    return true;
  }
  Refusal refusal;
  refusal.reason = reason;
  refusal.asserted_epoch = call.claimant.epoch;
  refusal.stored_epoch = *earlier;
  failure->refuse(refusal);
  return false;
}

bool remember_epoch(Connection* connection, const OwnerCall& call, Failure* failure) noexcept {
  Transaction& transaction = connection->transaction;
  if (!transaction.enlisted() || !call.epoch_given() ||
      transaction.keys.find(call.name.ns, call.name.key) != nullptr) {
    return true;
  }
  if (!check_tables(connection, call, failure)) {
    return false;
  }
  if (transaction.keys.push(call.name.ns, call.name.key, call.claimant.epoch, transaction.level)) {
    return true;
  }
  failure->out_of_memory();
  return false;
}

bool remember_claim(Connection* connection, const OwnerCall& call, Failure* failure) noexcept {
  Transaction& transaction = connection->transaction;
  if (!transaction.enlisted()) {
    return true;
  }
  if (call.epoch_given() && !check_tables(connection, call, failure)) {
    return false;
  }
  const LogName& name = call.name;
  const auto position = static_cast<int64_t>(transaction.claims.size() + 1);
  const int level = layer(Layer::claim_restores) ? transaction.level : 0;
  if (transaction.claims.push(name.ns, name.key, position, transaction.level) &&
      (!call.epoch_given() ||
       transaction.keys.push(name.ns, name.key, call.claimant.epoch, level))) {
    return true;
  }
  failure->out_of_memory();
  return false;
}

bool bring_to_life(Connection* connection, const OwnerCall& call, LogState* log,
                   WriteProgress* progress, Failure* failure) noexcept {
  if (log->lives()) {
    return true;
  }
  begin_life(log);
  progress->partial = true;
  return store_record(connection, call.name, log, failure);
}

}  // namespace fence
