#include "sqlite_ext/engine/defensive.h"

#include "core/base/layer.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace {

enum class Schema : unsigned char { unread, empty, marker_misplaced, other };

Schema look_at_schema(sqlite3* db) noexcept {
  // The plus signs keep SQLite from building an automatic index, which it would log as a warning.
  constexpr const char* sql =
      "SELECT NOT EXISTS (SELECT 1 FROM main.sqlite_schema), EXISTS (SELECT 1"
      " FROM main.sqlite_schema f JOIN main.sqlite_schema t ON t.rowid > f.rowid"
      " WHERE +f.type = 'table' AND +f.name = 'fence'"
      " AND +t.type = 'trigger' AND t.tbl_name LIKE 'fence!_%' ESCAPE '!')";
  sqlite3_stmt* row = nullptr;
  Schema found = Schema::unread;
  if (sqlite3_prepare_v2(db, sql, -1, &row, nullptr) == SQLITE_OK &&
      sqlite3_step(row) == SQLITE_ROW) {
    found = sqlite3_column_int(row, 0) != 0   ? Schema::empty
            : sqlite3_column_int(row, 1) != 0 ? Schema::marker_misplaced
                                              : Schema::other;
  }
  sqlite3_finalize(row);
  return found;
}

void switch_on(Connection* connection) noexcept {
  connection->defensive = Defensive::settled;
  if (layer(Layer::defensive)) {
    sqlite3_db_config(connection->db, SQLITE_DBCONFIG_DEFENSIVE, 1, nullptr);
  }
}

void switch_on_unless_misplaced(Connection* connection, Schema schema) noexcept {
  if (schema == Schema::marker_misplaced) {
    connection->defensive = Defensive::withheld;
  } else {
    switch_on(connection);
  }
}

}  // namespace

void begin_defensive(Connection* connection) noexcept {
  const Schema schema = look_at_schema(connection->db);
  if (schema == Schema::empty) {
    connection->defensive = Defensive::pending;
  } else {
    switch_on_unless_misplaced(connection, schema);
  }
}

// The switch aborts a running statement at its next table, so it waits until none reads a table.
void settle_defensive(Connection* connection) noexcept {
  sqlite3* db = connection->db;
  if (connection->defensive != Defensive::pending || sqlite3_get_autocommit(db) == 0 ||
      sqlite3_txn_state(db, nullptr) != SQLITE_TXN_NONE) {
    return;
  }
  const Schema schema = look_at_schema(db);
  if (schema != Schema::unread) {
    switch_on_unless_misplaced(connection, schema);
  }
}

void return_defensive(Connection* connection) noexcept {
  if (connection->defensive == Defensive::settled) {
    return;
  }
  if (in_transaction(connection->db)) {
    connection->defensive = Defensive::pending;  // a rollback may move the marker back
  } else {
    switch_on(connection);
  }
}

bool has_shadow_tables() noexcept { return sqlite3_libversion_number() >= 3037000; }

}  // namespace fence
