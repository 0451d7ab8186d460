#include "sqlite_ext/txn/transaction.h"

#include "core/base/layer.h"
#include "core/delegation/delegation.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/virtual_table.h"
#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/state/lease_store.h"
#include "sqlite_ext/txn/history.h"

namespace fence {

namespace reasons {
const Reason not_enlisted = {
    Code::guard_broken, "TEMP table fence_transaction or its module was replaced outside Fence",
    "drop the table, load the extension on a new connection, and find out what replaced it"};
}  // namespace reasons

namespace {

const Reason judges_locks = {
    Code::configuration,
    "cannot drop TEMP table fence_transaction, which this transaction needs at COMMIT",
    "leave the table in place, because Fence creates and manages it"};

template <typename Act>
void for_each_stack(Transaction* transaction, Act act) noexcept {
  for (AssertedKeys* stack :
       {&transaction->keys, &transaction->claims, &transaction->releases, &transaction->shards,
        &transaction->locks, &transaction->repeated, &transaction->marked,
        &transaction->first_entry, &transaction->overrides, &transaction->warned}) {
    act(stack);
  }
}

// Does each delegation that was asserted still count? A release gives none of them more time. Where
// nothing is written they may have been renewed since.
bool check_locks(Connection* connection, Failure* failure) noexcept {
  Refusal refusal;
  int64_t first = 0;
  if (!connection->transaction.locks.find_lowest(&refusal.ns, &refusal.key, &first) ||
      sqlite3_txn_state(connection->db, "main") != SQLITE_TXN_WRITE ||
      !layer(Layer::deadline_check)) {
    return true;
  }
  const DelegationEnd end = DelegationEnd::unpack(first);
  if (boot_ms() < end.ms) {
    return true;
  }
  refusal.reason = end.recalled ? &reasons::delegation_recalled : &reasons::delegation_lapsed;
  refusal.of_delegation = true;
  failure->refuse(refusal);
  connection->evidence.keep(refusal);
  return false;
}

bool check_repeat(Connection* connection, Failure* failure) noexcept {
  const Transaction& transaction = connection->transaction;
  if (transaction.repeated.size() == 0 || !connection->writes.any()) {
    return true;
  }
  failure->refuse(transaction.repeat.get());
  return false;
}

// SQLite calls xSync before it commits any file, and lets it run statements. It calls it again if
// the COMMIT was busy and is repeated.
bool prepare_commit(Connection* connection, Failure* failure) noexcept {
  const Transaction& transaction = connection->transaction;
  if (!transaction.durable || sqlite3_txn_state(connection->db, "main") != SQLITE_TXN_WRITE) {
    return true;
  }
  const LimitScope limits(connection->db);
  for (size_t i = 0; i < transaction.releases.size(); ++i) {
    LogName name;
    const int64_t epoch = transaction.releases.at(i, &name);
    if (!release_key(connection, name, epoch, Ending::release, failure)) {
      failure->name_key(name.ns, name.key);
      return false;
    }
  }
  return flush_this_commit(connection, failure);
}

struct TransactionTable : VirtualTable {
  static constexpr const char* columns = "CREATE TABLE x(unused)";
  // Were it eponymous as well, temp.fence_transaction would resolve to main's.
  static constexpr bool eponymous = false;

  static bool may_create(Connection* connection, int, const char* const*) noexcept {
    return connection->armed;
  }

  static bool may_drop(Connection* connection, sqlite3_vtab* table) noexcept {
    Transaction& transaction = connection->transaction;
    const bool judges = transaction.doomed || transaction.durable || connection->loan.is_open() ||
                        transaction.locks.size() + transaction.repeated.size() > 0;
    if (!judges || !layer(Layer::tx_destroy)) {
      // SQLite forgets a dropped table without a word about its transaction.
      if (transaction.carrier == table) {
        transaction.clear();
        connection->protected_tables.forget();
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
  static int rename(sqlite3_vtab* table, const char*) noexcept {
    Failure failure;
    failure.refuse(reasons::not_enlisted);
    return failure.raise(table);
  }

  static int update(sqlite3_vtab*, int, sqlite3_value**, sqlite3_int64*) noexcept {
    return SQLITE_READONLY;
  }

  // The application may make more tables of this module, and SQLite may connect
  // this one anew within a transaction: only the first one begins anything.
  static int begin(sqlite3_vtab* table) noexcept {
    Transaction& transaction = connection_of(table)->transaction;
    if (!transaction.enlisted()) {
      transaction.clear();
      transaction.carrier = table;
    }
    return SQLITE_OK;
  }

  // SQLite enlists a virtual table that it creates, without calling xBegin.
  static void created(sqlite3_vtab* table) noexcept { begin(table); }

  static int sync(sqlite3_vtab* table) noexcept {
    Connection* connection = connection_of(table);
    const OwnWrites own_writes(connection);
    Failure failure;
    if (connection->transaction.doomed) {
      failure.refuse_doomed(connection->transaction.first.get());
    } else if (check_locks(connection, &failure) && check_repeat(connection, &failure) &&
               prepare_commit(connection, &failure) && check_wal_at_commit(connection, &failure)) {
      return SQLITE_OK;
    }
    return failure.raise(table);
  }

  static int commit(sqlite3_vtab* table) noexcept {
    return_synchronous(connection_of(table));
    return end(table, false);
  }
  static int rollback(sqlite3_vtab* table) noexcept { return end(table, true); }

  static int end(sqlite3_vtab* table, bool rolled_back) noexcept {
    Connection* connection = connection_of(table);
    connection->writes.update(connection);
    connection->writes.end_transaction(rolled_back);
    connection->transaction.clear();
    connection->protected_tables.end_transaction(rolled_back);
    connection->lock_watch.end_transaction();
    connection->loan.end_transaction(connection->db);
    return SQLITE_OK;
  }

  static int savepoint(sqlite3_vtab* table, int number) noexcept {
    Connection* connection = connection_of(table);
    Transaction& transaction = connection->transaction;
    connection->writes.update(connection);
    transaction.level = number + 1;
    transaction.statement_compared = false;  // a statement that fires triggers opens a savepoint
    ++transaction.statement_number;
    return SQLITE_OK;
  }

  static int release(sqlite3_vtab* table, int number) noexcept {
    Connection* connection = connection_of(table);
    Transaction& transaction = connection->transaction;
    const int level = number < 0 ? 0 : number;
    if (transaction.level > level) {
      transaction.level = level;
    }
    connection->writes.lower_to(transaction.level);
    connection->loan.lower_to(transaction.level);
    for_each_stack(&transaction, [&](AssertedKeys* stack) { stack->lower_to(transaction.level); });
    return SQLITE_OK;
  }

  // What a transaction was refused for does not go away with a savepoint: the
  // application has believed itself the owner all along. Savepoint -1 began the transaction, so
  // nothing is left to refuse. Drivers that use it as their BEGIN never send ROLLBACK.
  static int rollback_to(sqlite3_vtab* table, int number) noexcept {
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
    connection->protected_tables.forget();  // the schema may be an older one again
    if (layer(Layer::logs_undone)) {
      transaction.logs.clear();
    }
    return SQLITE_OK;
  }

  static constexpr void complete(sqlite3_module* module) noexcept {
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

bool create_transaction_table(Connection* connection, Failure* failure) noexcept {
  const bool outer_armed = connection->armed;
  connection->armed = true;
  const int rc = sqlite3_exec(connection->db,
                              "CREATE VIRTUAL TABLE temp.fence_transaction USING fence_transaction",
                              nullptr, nullptr, nullptr);
  connection->armed = outer_armed;
  if (rc != SQLITE_OK) {
    // Memory can run out between xCreate and the enlisting. No end would then ever be reported.
    connection->transaction.clear();
    failure->pass_on(connection->db, rc);
    return false;
  }
  return true;
}

int run_enlist(Connection* connection, Sql sql = Sql::enlist) noexcept {
  Use use(connection, sql);
  use.run();
  return use.rc();
}

}  // namespace

void Transaction::clear() noexcept {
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

bool may_have_reader(sqlite3* db) noexcept {
  if (sqlite3_txn_state(db, nullptr) == SQLITE_TXN_NONE) {
    return false;
  }
  int running = 0;
  for (sqlite3_stmt* one = sqlite3_next_stmt(db, nullptr); one != nullptr;
       one = sqlite3_next_stmt(db, one)) {
    running += sqlite3_stmt_busy(one) != 0 ? 1 : 0;
  }
  return running > 1 || sqlite3_get_autocommit(db) != 0;
}

bool in_transaction(sqlite3* db) noexcept {
  return sqlite3_get_autocommit(db) == 0 || sqlite3_txn_state(db, nullptr) == SQLITE_TXN_WRITE;
}

void prepare_transaction_table(Connection* connection) noexcept {
  sqlite3* db = connection->db;
  if (connection->transaction_table_tried || sqlite3_get_autocommit(db) == 0 ||
      sqlite3_txn_state(db, nullptr) != SQLITE_TXN_NONE) {
    return;
  }
  connection->transaction_table_tried = true;
  Failure unused;  // enlist tries again and reports it
  create_transaction_table(connection, &unused);
}

bool enlist(Connection* connection, Failure* failure) noexcept {
  if (connection->transaction.enlisted()) {
    return true;
  }
  int rc = run_enlist(connection);
  if ((rc & 0xff) == SQLITE_ERROR) {
    // PRAGMA temp_store drops every TEMP table, and so may the application. A CREATE is the
    // last resort where it could abort a statement, or where main's lock is held anyway.
    if (may_have_reader(connection->db) ||
        sqlite3_txn_state(connection->db, "main") == SQLITE_TXN_WRITE) {
      run_enlist(connection, Sql::enlist_main);
    }
    if (connection->transaction.enlisted()) {
      return true;
    }
    if (!create_transaction_table(connection, failure)) {
      return false;
    }
    // Now for what else it does: the table learns how many savepoints are open.
    rc = run_enlist(connection);
  }
  if (connection->transaction.enlisted()) {
    return true;
  }
  if (rc == SQLITE_OK || (rc & 0xff) == SQLITE_ERROR) {
    failure->refuse(reasons::not_enlisted);
  } else {
    failure->pass_on(connection->db, rc);
  }
  return false;
}

void doom(Connection* connection, const Refusal& first) noexcept {
  if (!layer(Layer::doom) || connection->transaction.doomed || !in_transaction(connection->db)) {
    return;
  }
  Failure failure;
  if (!enlist(connection, &failure)) {
    // Nothing would stop the COMMIT: end the transaction here and now.
    roll_back(connection);
    return;
  }
  Transaction& transaction = connection->transaction;
  transaction.first.keep(first);
  transaction.doomed = true;
  const int64_t* claim = transaction.claims.find(first.ns, first.key);
  if (claim != nullptr && first.concerns_only_its_key() && layer(Layer::claim_dooms)) {
    transaction.doomed_claim = static_cast<size_t>(*claim);
  }
}

bool release_key(Connection* connection, const LogName& name, int64_t epoch, Ending ending,
                 Failure* failure) noexcept {
  OwnerCall key;
  key.name = name;
  LogState log;
  if (!read_log(connection, key, nullptr, &log, failure)) {
    return false;
  }
  if (log.ownership().state != RecordState::live || log.record.epoch != epoch) {
    return true;
  }
  if (!record_end(connection, name, log, ending, failure)) {
    return false;
  }
  set_owner({epoch, nobody.writer}, &log);
  return store_record(connection, name, &log, failure) &&
         drop_key_lease(connection, name, failure) &&
         store_handover(connection, name, {epoch, now_ms(), true, {}}, failure);
}

bool note_repeat(Connection* connection, const Refusal& refusal, Failure* failure) noexcept {
  Transaction& transaction = connection->transaction;
  if (transaction.enlisted() && transaction.repeated.size() == 0) {
    transaction.repeat.keep(refusal);
    if (!transaction.repeated.push(refusal.ns, refusal.key, 0, transaction.level)) {
      failure->out_of_memory();
    }
  }
  return !failure->failed();
}

void roll_back(Connection* connection) noexcept {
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

bool check_not_doomed(Connection* connection, Failure* failure) noexcept {
  if (!connection->transaction.doomed || !layer(Layer::doom_early)) {
    return true;
  }
  failure->refuse_doomed(connection->transaction.first.get());
  return false;
}

int register_transaction_table(Connection* connection) noexcept {
  const int rc = register_module<TransactionTable>(connection, "fence_transaction");
  return rc != SQLITE_OK
             ? rc
             : register_module<MainTransactionTable>(connection, "fence_main_transaction");
}

}  // namespace fence
