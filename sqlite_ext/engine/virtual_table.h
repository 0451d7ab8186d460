// The parts that all of Fence's virtual tables share. A table is a struct that
// derives from VirtualTable and hides what it wants to be different.
#ifndef FENCE_SQLITE_EXT_VIRTUAL_TABLE_H
#define FENCE_SQLITE_EXT_VIRTUAL_TABLE_H

#include <array>
#include <cstring>
#include <new>

#include "sqlite_ext/engine/sql_call.h"

namespace fence {

// base must stay first: SQLite hands out pointers to it.
struct TableObject {
  sqlite3_vtab base;
  Connection* connection;
};

inline Connection* connection_of(sqlite3_vtab* table) {
  return reinterpret_cast<TableObject*>(table)->connection;
}

// A table that has rows derives a cursor of its own from this one.
struct TableCursor : sqlite3_vtab_cursor {
  bool at_row = false;
  int64_t rowid = 0;
};

// A table that has no rows and takes no writes.
struct VirtualTable {
  using Cursor = TableCursor;

  // This is what the query planner is told of a scan.
  static constexpr int estimated_cost = 1;
  static constexpr int estimated_rows = 1;
  static constexpr bool direct_only = false;
  static constexpr bool eponymous = true;

  static void connected(Connection*) {}
  static void created(sqlite3_vtab*) {}
  static void disconnected(Connection*) {}

  static int best_index(sqlite3_vtab*, sqlite3_index_info*) { return SQLITE_OK; }
  static int filter(sqlite3_vtab_cursor*, int, const char*, int, sqlite3_value**) {
    return SQLITE_OK;
  }
  static int next(sqlite3_vtab_cursor*) { return SQLITE_OK; }
  static int eof(sqlite3_vtab_cursor* base) { return static_cast<Cursor*>(base)->at_row ? 0 : 1; }
  static int column(sqlite3_vtab_cursor*, sqlite3_context*, int) { return SQLITE_OK; }
  static int rowid(sqlite3_vtab_cursor* base, sqlite3_int64* rowid) {
    *rowid = static_cast<Cursor*>(base)->rowid;
    return SQLITE_OK;
  }
  // May CREATE VIRTUAL TABLE make one? Only asked of tables that are not eponymous.
  // names: of the module, the schema and the table, then the arguments.
  static bool may_create(Connection*, int /*count*/, const char* const* /*names*/) { return true; }
  // May DROP TABLE remove it? Only asked of tables that are not eponymous.
  static bool may_drop(Connection*, sqlite3_vtab*) { return true; }
  // Leaves the methods for writes and transactions out, or fills them in.
  static constexpr void complete(sqlite3_module*) {}
};

template <typename Table>
int connect_table(sqlite3* db, void* connection, int, const char* const*, sqlite3_vtab** table,
                  char**) {
  const int rc = sqlite3_declare_vtab(db, Table::columns);
  if (rc != SQLITE_OK) {
    return rc;
  }
  if (Table::direct_only) {
    sqlite3_vtab_config(db, SQLITE_VTAB_DIRECTONLY);
  }
  auto* made = static_cast<TableObject*>(sqlite3_malloc(sizeof(TableObject)));
  if (made == nullptr) {
    return SQLITE_NOMEM;
  }
  std::memset(made, 0, sizeof *made);
  // A reference of its own: SQLite lets go of a module before it disconnects the
  // module's last table.
  made->connection = static_cast<Connection*>(connection);
  ++made->connection->references;
  *table = &made->base;
  Table::connected(made->connection);
  return SQLITE_OK;
}

// What SQLite calls when a statement that reads the table is prepared.
template <typename Table>
int plan_table(sqlite3_vtab* table, sqlite3_index_info* info) {
  ++connection_of(table)->probe.modules;
  info->estimatedCost = Table::estimated_cost;
  info->estimatedRows = Table::estimated_rows;
  return Table::best_index(table, info);
}

// A function of its own: where xCreate is xConnect, the table is eponymous as well.
template <typename Table>
int create_table(sqlite3* db, void* connection, int count, const char* const* arguments,
                 sqlite3_vtab** table, char** error) {
  if (!Table::may_create(static_cast<Connection*>(connection), count, arguments)) {
    *error = sqlite3_mprintf("ZF012 configuration: only Fence can create tables with this module");
    return SQLITE_ERROR;
  }
  const int rc = connect_table<Table>(db, connection, count, arguments, table, error);
  if (rc == SQLITE_OK) {
    Table::created(*table);
  }
  return rc;
}

template <typename Table>
int disconnect_table(sqlite3_vtab* table) {
  Connection* connection = connection_of(table);
  Table::disconnected(connection);
  // A text that SQLite did not ask for: it reads none of xDestroy.
  sqlite3_free(table->zErrMsg);
  sqlite3_free(table);
  release_connection(connection);
  return SQLITE_OK;
}

template <typename Table>
int destroy_table(sqlite3_vtab* table) {
  if (!Table::may_drop(connection_of(table), table)) {
    return SQLITE_LOCKED;
  }
  return disconnect_table<Table>(table);
}

template <typename Cursor>
int open_cursor(sqlite3_vtab*, sqlite3_vtab_cursor** cursor) {
  void* memory = sqlite3_malloc(sizeof(Cursor));
  if (memory == nullptr) {
    return SQLITE_NOMEM;
  }
  *cursor = new (memory) Cursor;
  return SQLITE_OK;
}

template <typename Cursor>
int close_cursor(sqlite3_vtab_cursor* base) {
  auto* cursor = static_cast<Cursor*>(base);
  cursor->~Cursor();
  sqlite3_free(cursor);
  return SQLITE_OK;
}

template <typename Table>
constexpr sqlite3_module make_module() {
  sqlite3_module made{};
  made.iVersion = 3;
  made.xCreate = Table::eponymous ? nullptr : create_table<Table>;
  made.xConnect = connect_table<Table>;
  made.xBestIndex = plan_table<Table>;
  made.xDisconnect = disconnect_table<Table>;
  made.xDestroy = destroy_table<Table>;
  made.xOpen = open_cursor<typename Table::Cursor>;
  made.xClose = close_cursor<typename Table::Cursor>;
  made.xFilter = Table::filter;
  made.xNext = Table::next;
  made.xEof = Table::eof;
  made.xColumn = Table::column;
  made.xRowid = Table::rowid;
  Table::complete(&made);
  return made;
}

// SQLite keeps the address: one constant for each kind of table.
template <typename Table>
inline constexpr sqlite3_module module_of = make_module<Table>();

template <typename Table>
int register_module(Connection* connection, const char* name) {
  ++connection->references;
  return sqlite3_create_module_v2(connection->db, name, &module_of<Table>, connection,
                                  release_connection);
}

// What a method of a virtual table returns for its call.
inline int result_code_of(const Call& call, sqlite3_vtab* table) {
  return call.ok() ? SQLITE_OK : call.failure().raise(table);
}

// Sets a column to an integer, to NULL, or to a copy of a text.
void put_column(sqlite3_context* context, const Field& field);

// A table-valued function has its visible columns first, then one hidden column for each argument.
// This plans its scan: idxNum gets a bit for each argument that is given.
int plan_arguments(sqlite3_index_info* info, int visible_columns, int argument_count);

// Returns the arguments of such a scan, with null for each that is not given.
template <int count>
std::array<sqlite3_value*, count> arguments_of(int given, sqlite3_value** values) {
  std::array<sqlite3_value*, count> arguments;
  for (int i = 0; i < count; ++i) {
    arguments[i] = (given & (1 << i)) != 0 ? *values++ : nullptr;
  }
  return arguments;
}

struct RowsCursor : TableCursor {
  ~RowsCursor() { take_back(connection_of(pVtab), sql, rows); }

  sqlite3_stmt* rows = nullptr;  // The connection has lent it.
  Sql sql = Sql::nothing;
};

// Borrows the statement for the cursor. It stays null if the call fails.
void open_rows(Call& call, Sql sql, RowsCursor* cursor);

// Binds the cursor's parameters from ?1 on. It copies their bytes, which end with the call.
void bind_copies(Call& call, RowsCursor* cursor, std::initializer_list<Field> parameters);

// A table-valued function over one SELECT. It takes no lock beyond the reader's own and asserts
// nothing. A Table has visible_columns and argument_count. Its start(SqlCall&, RowsCursor*)
// prepares and binds, and its ended(RowsCursor*) may end the scan before the last row.
template <typename Table>
struct RowsTable : VirtualTable {
  using Cursor = RowsCursor;

  static constexpr int estimated_cost = 100;
  static constexpr int estimated_rows = 1000;

  static RowsCursor* cursor_of(sqlite3_vtab_cursor* cursor) {
    return static_cast<RowsCursor*>(cursor);
  }

  static bool ended(RowsCursor*) { return false; }

  static int best_index(sqlite3_vtab*, sqlite3_index_info* info) {
    info->orderByConsumed =
        info->nOrderBy == 1 && info->aOrderBy[0].iColumn == 0 && info->aOrderBy[0].desc == 0;
    return plan_arguments(info, Table::visible_columns, Table::argument_count);
  }

  static int filter(sqlite3_vtab_cursor* base, int given, const char*, int,
                    sqlite3_value** values) {
    RowsCursor* cursor = cursor_of(base);
    take_back(connection_of(base->pVtab), cursor->sql, cursor->rows);
    cursor->rows = nullptr;
    // A table is asked outside of any call of Fence, and its first step may prepare once more.
    const LimitScope limits(connection_of(base->pVtab)->db);
    auto arguments = arguments_of<Table::argument_count>(given, values);
    SqlCall call(connection_of(base->pVtab), arguments);
    Table::start(call, cursor);
    return call.ok() ? Table::next(base) : call.failure().raise(base->pVtab);
  }

  static int next(sqlite3_vtab_cursor* base) {
    RowsCursor* cursor = cursor_of(base);
    const int rc = sqlite3_step(cursor->rows);
    cursor->at_row = rc == SQLITE_ROW && !Table::ended(cursor);
    if (rc == SQLITE_ROW || rc == SQLITE_DONE) {
      return SQLITE_OK;
    }
    Failure failure;
    failure.pass_on(connection_of(base->pVtab)->db, rc);
    return failure.raise(base->pVtab);
  }

  static int column(sqlite3_vtab_cursor* base, sqlite3_context* context, int number) {
    // The arguments too: SQLite compares them where a condition repeats one.
    sqlite3_result_value(context, sqlite3_column_value(cursor_of(base)->rows, number));
    return SQLITE_OK;
  }
};

}  // namespace fence

#endif
