#include "sqlite_ext/txn/transaction.h"

#include <algorithm>

#include "core/base/layer.h"
#include "core/delegation/delegation.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/engine/virtual_table.h"
#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/state/lease_store.h"
#include "sqlite_ext/txn/application_writes.h"
#include "sqlite_ext/txn/feature_hooks.h"
#include "sqlite_ext/txn/history.h"
#include "sqlite_ext/txn/loan.h"

namespace fence {

namespace {

const Reason not_enlisted = {
    Code::guard_broken, "TEMP table fence_transaction or its module was replaced outside Fence",
    "drop the table, load the extension on a new connection, and find out what replaced it"};

const Reason judges_locks = {
    Code::configuration,
    "cannot drop TEMP table fence_transaction, which this transaction needs at COMMIT",
    "leave the table in place, because Fence creates and manages it"};

template <typename Act>
void for_each_stack(Transaction* transaction, Act act) {
  for (AssertedKeys* stack :
       {&transaction->keys, &transaction->claims, &transaction->releases, &transaction->shards,
        &transaction->locks, &transaction->repeated, &transaction->marked,
        &transaction->first_entry, &transaction->overrides, &transaction->warned}) {
    act(stack);
  }
}

// Does each delegation that was asserted still count? A release gives none of them more time. Where
// nothing is written they may have been renewed since.
void check_locks(Call& call) {
  Refusal refusal;
  int64_t first = 0;
  if (!call.ok() || !call.transaction().locks.find_lowest(&refusal.ns, &refusal.key, &first) ||
      sqlite3_txn_state(call.db(), "main") != SQLITE_TXN_WRITE || !layer(Layer::deadline_check)) {
    return;
  }
  const DelegationEnd end = DelegationEnd::unpack(first);
  if (boot_ms() >= end.ms) {
    refusal.reason = end.recalled ? &reasons::delegation_recalled : &reasons::delegation_lapsed;
    refusal.of_delegation = true;
    call.refuse(refusal);
    call.connection()->evidence.keep(refusal);
  }
}

void check_repeat(Call& call) {
  if (call.transaction().repeated.size() > 0 && call.connection()->writes.any()) {
    call.refuse(call.transaction().repeat.get());
  }
}

// SQLite calls xSync before it commits any file, and lets it run statements. It calls it again if
// the COMMIT was busy and is repeated.
void prepare_commit(Call& call) {
  const Transaction& transaction = call.transaction();
  if (!transaction.durable || sqlite3_txn_state(call.db(), "main") != SQLITE_TXN_WRITE) {
    return;
  }
  const LimitScope limits(call.db());
  for (size_t i = 0; i < transaction.releases.size() && call.ok(); ++i) {
    LogName name;
    const int64_t epoch = transaction.releases.at(i, &name);
    const About about(call, name);
    release_key(call, name, epoch, Ending::release);
  }
  flush_this_commit(call);
}

struct TransactionTable : VirtualTable {
  static constexpr const char* columns = "CREATE TABLE x(unused)";
  // Were it eponymous as well, temp.fence_transaction would resolve to main's.
  static constexpr bool eponymous = false;

  static bool may_create(Connection* connection, int, const char* const*) {
    return connection->armed;
  }

  static bool may_drop(Connection* connection, sqlite3_vtab* table) {
    Transaction& transaction = connection->transaction;
    const bool judges = transaction.doomed || transaction.durable || connection->loan.is_open() ||
                        transaction.locks.size() + transaction.repeated.size() > 0;
    if (!judges || !layer(Layer::tx_destroy)) {
      // SQLite forgets a dropped table without a word about its transaction.
      if (transaction.carrier == table) {
        transaction.clear();
        forget_protected_tables(connection);
      }
      return true;
    }
    Failure failure;
    if (transaction.doomed) {
      failure.refuse_doomed(transaction.first.get());
    } else {
      failure.refuse(judges_locks);
    }
    failure.raise(table);
    return false;
  }

  // Without it SQLite renames the table and asks nobody.
  static int rename(sqlite3_vtab* table, const char*) {
    Failure failure;
    failure.refuse(not_enlisted);
    return failure.raise(table);
  }

  static int update(sqlite3_vtab*, int, sqlite3_value**, sqlite3_int64*) { return SQLITE_READONLY; }

  // The application may make more tables of this module, and SQLite may connect
  // this one anew within a transaction: only the first one begins anything.
  static int begin(sqlite3_vtab* table) {
    Transaction& transaction = connection_of(table)->transaction;
    if (!transaction.enlisted()) {
      transaction.clear();
      transaction.carrier = table;
    }
    return SQLITE_OK;
  }

  // SQLite enlists a virtual table that it creates, without calling xBegin.
  static void created(sqlite3_vtab* table) { begin(table); }

  static int sync(sqlite3_vtab* table) {
    Connection* connection = connection_of(table);
    const OwnWrites own_writes(connection);
    Call call(connection);
    if (connection->transaction.doomed) {
      call.refuse_doomed(connection->transaction.first.get());
    }
    check_locks(call);
    check_repeat(call);
    prepare_commit(call);
    check_wal_at_commit(call);
    return result_code_of(call, table);
  }

  static int commit(sqlite3_vtab* table) {
    return_synchronous(connection_of(table));
    return end(table, false);
  }
  static int rollback(sqlite3_vtab* table) { return end(table, true); }

  static int end(sqlite3_vtab* table, bool rolled_back) {
    Connection* connection = connection_of(table);
    connection->writes.update(connection);
    connection->writes.end_transaction(rolled_back);
    connection->transaction.clear();
    end_transaction_of_protected_tables(connection, rolled_back);
    connection->lock_watch.end_transaction();
    connection->loan.end_transaction(connection->db);
    return SQLITE_OK;
  }

  static int savepoint(sqlite3_vtab* table, int number) {
    Connection* connection = connection_of(table);
    Transaction& transaction = connection->transaction;
    connection->writes.update(connection);
    transaction.level = number + 1;
    transaction.statement_compared = false;  // a statement that fires triggers opens a savepoint
    ++transaction.statement_number;
    return SQLITE_OK;
  }

  static int release(sqlite3_vtab* table, int number) {
    Connection* connection = connection_of(table);
    Transaction& transaction = connection->transaction;
    transaction.level = std::min(transaction.level, std::max(number, 0));
    connection->writes.lower_to(transaction.level);
    connection->loan.lower_to(transaction.level);
    for_each_stack(&transaction, [&](AssertedKeys* stack) { stack->lower_to(transaction.level); });
    return SQLITE_OK;
  }

  // What a transaction was refused for does not go away with a savepoint: the
  // application has believed itself the owner all along. Savepoint -1 began the transaction, so
  // nothing is left to refuse. Drivers that use it as their BEGIN never send ROLLBACK.
  static int rollback_to(sqlite3_vtab* table, int number) {
    Connection* connection = connection_of(table);
    Transaction& transaction = connection->transaction;
    connection->writes.update(connection);
    connection->writes.forget_above(number);
    transaction.level = number + 1;  // SQLite drops the later savepoints without xRelease
    connection->loan.lower_to(transaction.level);
    for_each_stack(&transaction, [&](AssertedKeys* stack) { stack->forget_above(number); });
    if (number < 0 || transaction.doomed_claim > transaction.claims.size()) {
      transaction.doomed = false;
      transaction.doomed_claim = 0;
    }
    if (number < 0) {
      transaction.lock_secret = {};
    }
    forget_protected_tables(connection);
    if (layer(Layer::logs_undone)) {
      transaction.logs.clear();
    }
    return SQLITE_OK;
  }

  static constexpr void complete(sqlite3_module* module) {
    module->xUpdate = update;
    module->xRename = rename;
    module->xBegin = begin;
    module->xSync = sync;
    module->xCommit = commit;
    module->xRollback = rollback;
    module->xSavepoint = savepoint;
    module->xRelease = release;
    module->xRollbackTo = rollback_to;
  }
};

// Needs no CREATE, but SQLite takes main's write lock to enlist it.
struct MainTransactionTable : TransactionTable {
  static constexpr bool eponymous = true;
};

void create_transaction_table(Call& call) {
  run_script(call, "CREATE VIRTUAL TABLE temp.fence_transaction USING fence_transaction");
  if (!call.ok()) {
    // Memory can run out between xCreate and the enlisting. No end would then ever be reported.
    call.transaction().clear();
  }
}

}  // namespace

void Transaction::clear() {
  carrier = nullptr;
  doomed = false;
  first.clear();
  level = 0;
  journal_settled = false;
  tables_compared = false;
  statement_compared = false;
  ++statement_number;
  reported.clear();
  doomed_claim = 0;
  durable = false;
  began_life = false;
  took_place = false;
  lock_secret = {};
  for_each_stack(this, [](AssertedKeys* stack) { stack->clear(); });
  if (layer(Layer::logs_end)) {
    logs.clear();
  }
}

bool may_have_reader(sqlite3* db) {
  if (sqlite3_txn_state(db, nullptr) == SQLITE_TXN_NONE) {
    return false;
  }
  int running = 0;
  const auto is_second = [&](sqlite3_stmt*, const char*) { return ++running > 1; };
  return sqlite3_get_autocommit(db) != 0 || any_running(db, is_second);
}

void prepare_transaction_table(Connection* connection) {
  sqlite3* db = connection->db;
  if (connection->transaction_table_tried || sqlite3_get_autocommit(db) == 0 ||
      sqlite3_txn_state(db, nullptr) != SQLITE_TXN_NONE) {
    return;
  }
  connection->transaction_table_tried = true;
  Call unreported(connection);  // enlist tries again, and reports a failure.
  create_transaction_table(unreported);
}

void enlist(Call& call) {
  const Transaction& transaction = call.transaction();
  if (!call.ok() || transaction.enlisted()) {
    return;
  }
  int rc = Use(call.connection(), Sql::enlist).run();
  if ((rc & 0xff) == SQLITE_ERROR) {
    // PRAGMA temp_store drops every TEMP table, and so may the application. A CREATE is the last
    // resort if it could abort a statement, or if main's lock is held anyway.
    if (may_have_reader(call.db()) || sqlite3_txn_state(call.db(), "main") == SQLITE_TXN_WRITE) {
      Use(call.connection(), Sql::enlist_main).run();
    }
    if (transaction.enlisted()) {
      return;
    }
    create_transaction_table(call);
    // The table is enlisted by now, but only this tells it how many savepoints are open.
    rc = call.ok() ? Use(call.connection(), Sql::enlist).run() : rc;
  }
  if (transaction.enlisted()) {
    return;
  }
  if (rc == SQLITE_OK || (rc & 0xff) == SQLITE_ERROR) {
    call.refuse(not_enlisted);
  } else {
    call.pass_on(rc);
  }
}

void doom(Connection* connection, const Refusal& first) {
  Transaction& transaction = connection->transaction;
  if (!layer(Layer::doom) || transaction.doomed || !in_transaction(connection->db)) {
    return;
  }
  Call call(connection);
  enlist(call);
  if (!call.ok()) {
    // Nothing would stop the COMMIT, so the transaction ends here and now.
    return roll_back(connection);
  }
  transaction.first.keep(first);
  transaction.doomed = true;
  const int64_t* claim = transaction.claims.find(first.ns, first.key);
  if (claim != nullptr && first.concerns_only_its_key() && layer(Layer::claim_dooms)) {
    transaction.doomed_claim = static_cast<size_t>(*claim);
  }
}

void release_key(Call& call, const LogName& name, int64_t epoch, Ending ending) {
  LogState log = read_log(call, {name, {}}, nullptr);
  if (log.ownership().state != RecordState::live || log.record.epoch != epoch) {
    return;
  }
  record_end(call, name, log, ending);
  set_owner({epoch, nobody.writer}, log);
  store_record(call, name, log);
  drop_key_lease(call, name);
  store_handover(call, name, {epoch, now_ms(), true, {}});
}

void remember(Call& call, AssertedKeys& stack, const LogName& name, int64_t number) {
  if (call.ok()) {
    call.require_memory(stack.push(name.ns, name.key, number, call.transaction().level));
  }
}

void note_repeat(Call& call, const Refusal& refusal) {
  Transaction& transaction = call.transaction();
  if (call.ok() && transaction.enlisted() && transaction.repeated.size() == 0) {
    transaction.repeat.keep(refusal);
    remember(call, transaction.repeated, {refusal.ns, refusal.key}, 0);
  }
}

void roll_back(Connection* connection) {
  // A connection that was cancelled runs no statement to its end, and ROLLBACK is one.
  // But SQLite rolls back by itself when it stops a statement that would write: BEGIN
  // IMMEDIATE, else an error here; or another where that would have to be prepared
  // anew, which sqlite3_interrupt prevents.
  for (const Sql sql : {Sql::rollback, Sql::begin, Sql::any_write}) {
    if (sqlite3_get_autocommit(connection->db) == 0) {
      Use(connection, sql).run();
    }
  }
}

void check_not_doomed(Call& call) {
  if (call.transaction().doomed && layer(Layer::doom_early)) {
    call.refuse_doomed(call.transaction().first.get());
  }
}

int register_transaction_table(Connection* connection) {
  const int rc = register_module<TransactionTable>(connection, "fence_transaction");
  return rc != SQLITE_OK
             ? rc
             : register_module<MainTransactionTable>(connection, "fence_main_transaction");
}

}  // namespace fence
