#include "sqlite_ext/engine/statements.h"

#include <utility>

#include "core/base/layer.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/virtual_table.h"

namespace fence {

namespace {

constexpr const char* texts[] = {
#define FENCE_STATEMENT(name, text) text,
#include "sqlite_ext/engine/statement_list.h"
#undef FENCE_STATEMENT
};

// Connects the owner once; without it nothing is cached, since a cached
// statement would keep sqlite3_close from working. SQLITE_OK, or why not: it may be
// the first statement of the connection, which has to read the schema.
int connect_owner(Connection* connection) noexcept {
  if (connection->statements_owned || !layer(Layer::statement_owner)) {
    return SQLITE_OK;
  }
  sqlite3_stmt* statement = nullptr;
  const int rc = sqlite3_prepare_v2(connection->db, "SELECT 1 FROM main.fence_statements LIMIT 0",
                                    -1, &statement, nullptr);
  sqlite3_finalize(statement);
  return rc != SQLITE_OK || connection->statements_owned ? rc : SQLITE_ERROR;
}

bool is_alive(sqlite3* db, sqlite3_stmt* wanted) noexcept {
  for (sqlite3_stmt* one = sqlite3_next_stmt(db, nullptr); one != nullptr;
       one = sqlite3_next_stmt(db, one)) {
    if (one == wanted) {
      return true;
    }
  }
  return false;
}

struct OwnerTable : VirtualTable {
  static constexpr const char* columns = "CREATE TABLE x(unused)";

  static void connected(Connection* connection) noexcept { connection->statements_owned = true; }
  static void disconnected(Connection* connection) noexcept {
    connection->statements_owned = false;
    drop_statements(connection);
    check_wal_at_close(connection);
    // Before the application's connection, whose settings then decide about the last checkpoint.
    close_side(connection);
  }
};

}  // namespace

Armed::Armed(Connection* connection)
    : armed_(connection->armed), before_(std::exchange(armed_, true)) {}

Use::Use(Connection* connection, Sql sql) noexcept : connection_(connection), armed_(connection) {
  sqlite3_stmt*& cached = connection->statements[static_cast<size_t>(sql)];
  if (cached == nullptr) {
    rc_ = connect_owner(connection);
    if (rc_ != SQLITE_OK) {
      return;
    }
    sqlite3_prepare_v3(connection->db, texts[static_cast<size_t>(sql)], -1,
                       SQLITE_PREPARE_PERSISTENT, &cached, nullptr);
    rc_ = sqlite3_extended_errcode(connection->db);
  } else {
    // The application may have found it by sqlite3_next_stmt, and stepped it.
    sqlite3_reset(cached);
  }
  statement_ = cached;
}

Use::~Use() {
  if (statement_ != nullptr) {
    sqlite3_reset(statement_);
    sqlite3_clear_bindings(statement_);
  }
}

bool Use::step() noexcept {
  if (!ready()) {
    return false;
  }
  const int rc = sqlite3_step(statement_);
  if (rc == SQLITE_ROW || rc == SQLITE_DONE) {
    rc_ = SQLITE_OK;
    return rc == SQLITE_ROW;
  }
  rc_ = sqlite3_extended_errcode(connection_->db);
  return false;
}

int Use::run() noexcept {
  while (step()) {
  }
  return rc_;
}

sqlite3_stmt* Use::lend(Sql sql) noexcept {
  connection_->statements[static_cast<size_t>(sql)] = nullptr;
  return statement_;
}

void take_back(Connection* connection, Sql sql, sqlite3_stmt* lent) noexcept {
  sqlite3_stmt*& cached = connection->statements[static_cast<size_t>(sql)];
  if (lent == nullptr || cached != nullptr || !connection->statements_owned) {
    sqlite3_finalize(lent);
    return;
  }
  sqlite3_reset(lent);
  sqlite3_clear_bindings(lent);
  cached = lent;
}

void drop_statements(Connection* connection) noexcept {
  for (sqlite3_stmt*& statement : connection->statements) {
    // Some wrappers finalize every statement of a connection before they close it.
    if (statement != nullptr && is_alive(connection->db, statement)) {
      sqlite3_finalize(statement);
    }
    statement = nullptr;
  }
}

int register_statement_owner(Connection* connection) noexcept {
  return register_module<OwnerTable>(connection, "fence_statements");
}

namespace {

// More than is needed, and far below what SQLite itself allows.
constexpr struct {
  int id;
  int least;
} needs[] = {
    {SQLITE_LIMIT_VARIABLE_NUMBER, 200},  // 197: a group of entries
    {SQLITE_LIMIT_SQL_LENGTH, 4000},      // below 2000: likewise
    {SQLITE_LIMIT_VDBE_OP, 4000},         // below 1000: likewise
    {SQLITE_LIMIT_EXPR_DEPTH, 50},        // 25: the conditions of the triggers
    {SQLITE_LIMIT_COLUMN, 32},            // 22: a record with its namespace and newest entry
    {SQLITE_LIMIT_FUNCTION_ARG, 16},      // 14: the guard of a record
};

}  // namespace

LimitScope::LimitScope(sqlite3* db) noexcept : db_(db) {
  static_assert(sizeof needs / sizeof *needs == count, "one place for each limit");
  for (int i = 0; i < count; ++i) {
    const bool low = sqlite3_limit(db, needs[i].id, -1) < needs[i].least;
    before_[i] = low ? sqlite3_limit(db, needs[i].id, needs[i].least) : -1;
  }
}

LimitScope::~LimitScope() {
  for (int i = 0; i < count; ++i) {
    if (before_[i] >= 0) {
      sqlite3_limit(db_, needs[i].id, before_[i]);
    }
  }
}

}  // namespace fence
