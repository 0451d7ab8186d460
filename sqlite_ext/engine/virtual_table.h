// The parts that all of Fence's virtual tables share. A table is a struct that
// derives from VirtualTable and hides what it wants to be different.
#ifndef FENCE_SQLITE_EXT_VIRTUAL_TABLE_H
#define FENCE_SQLITE_EXT_VIRTUAL_TABLE_H

#include <cstring>
#include <new>

#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/statements.h"

namespace fence {

// base must stay first: SQLite hands out pointers to it.
struct TableObject {
  sqlite3_vtab base;
  Connection* connection;
};

inline Connection* connection_of(sqlite3_vtab* table) noexcept {
  return reinterpret_cast<TableObject*>(table)->connection;
}

// A table that has no rows and takes no writes.
struct VirtualTable {
  static constexpr bool direct_only = false;
  static constexpr bool eponymous = true;

  static void connected(Connection*) noexcept {}
  static void created(sqlite3_vtab*) noexcept {}
  static void disconnected(Connection*) noexcept {}

  static int best_index(sqlite3_vtab*, sqlite3_index_info* info) noexcept {
    info->estimatedCost = 1;
    info->estimatedRows = 1;
    return SQLITE_OK;
  }
  static int open(sqlite3_vtab*, sqlite3_vtab_cursor** cursor) noexcept {
    auto* made = static_cast<sqlite3_vtab_cursor*>(sqlite3_malloc(sizeof **cursor));
    if (made == nullptr) {
      return SQLITE_NOMEM;
    }
    std::memset(made, 0, sizeof *made);
    *cursor = made;
    return SQLITE_OK;
  }
  static int close(sqlite3_vtab_cursor* cursor) noexcept {
    sqlite3_free(cursor);
    return SQLITE_OK;
  }
  static int filter(sqlite3_vtab_cursor*, int, const char*, int, sqlite3_value**) noexcept {
    return SQLITE_OK;
  }
  static int next(sqlite3_vtab_cursor*) noexcept { return SQLITE_OK; }
  static int eof(sqlite3_vtab_cursor*) noexcept { return 1; }
  static int column(sqlite3_vtab_cursor*, sqlite3_context*, int) noexcept { return SQLITE_OK; }
  static int rowid(sqlite3_vtab_cursor*, sqlite3_int64* rowid) noexcept {
    *rowid = 0;
    return SQLITE_OK;
  }
  // May CREATE VIRTUAL TABLE make one? Only asked of tables that are not eponymous.
  // names: of the module, the schema and the table, then the arguments.
  static bool may_create(Connection*, int /*count*/, const char* const* /*names*/) noexcept {
    return true;
  }
  // May DROP TABLE remove it? Only asked of tables that are not eponymous.
  static bool may_drop(Connection*, sqlite3_vtab*) noexcept { return true; }
  // Leaves the methods for writes and transactions out, or fills them in.
  static constexpr void complete(sqlite3_module*) noexcept {}
};

template <typename Table>
int connect_table(sqlite3* db, void* connection, int, const char* const*, sqlite3_vtab** table,
                  char**) noexcept {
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
int plan_table(sqlite3_vtab* table, sqlite3_index_info* info) noexcept {
  ++connection_of(table)->probe.modules;
  return Table::best_index(table, info);
}

// A function of its own: where xCreate is xConnect, the table is eponymous as well.
template <typename Table>
int create_table(sqlite3* db, void* connection, int count, const char* const* arguments,
                 sqlite3_vtab** table, char** error) noexcept {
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
int disconnect_table(sqlite3_vtab* table) noexcept {
  Connection* connection = connection_of(table);
  Table::disconnected(connection);
  // A text that SQLite did not ask for: it reads none of xDestroy.
  sqlite3_free(table->zErrMsg);
  sqlite3_free(table);
  release_connection(connection);
  return SQLITE_OK;
}

template <typename Table>
int destroy_table(sqlite3_vtab* table) noexcept {
  if (!Table::may_drop(connection_of(table), table)) {
    return SQLITE_LOCKED;
  }
  return disconnect_table<Table>(table);
}

template <typename Table>
constexpr sqlite3_module make_module() noexcept {
  sqlite3_module made{};
  made.iVersion = 3;
  made.xCreate = Table::eponymous ? nullptr : create_table<Table>;
  made.xConnect = connect_table<Table>;
  made.xBestIndex = plan_table<Table>;
  made.xDisconnect = disconnect_table<Table>;
  made.xDestroy = destroy_table<Table>;
  made.xOpen = Table::open;
  made.xClose = Table::close;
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
int register_module(Connection* connection, const char* name) noexcept {
  ++connection->references;
  return sqlite3_create_module_v2(connection->db, name, &module_of<Table>, connection,
                                  release_connection);
}

// A table-valued function over one SELECT: its visible columns first, then one
// hidden column for each argument. Takes no lock beyond the reader's own and
// asserts nothing. A table derives from it and says which arguments it takes.

struct RowsCursor {
  sqlite3_vtab_cursor base{};
  sqlite3_stmt* rows = nullptr;  // lent by the connection
  Sql sql = Sql::nothing;
  bool at_row = false;
};

// The values of the arguments that are given, by number; nullptr: not given.
template <int count>
struct Arguments {
  sqlite3_value* values[count] = {};

  Arguments(int given, sqlite3_value** in_order) noexcept {
    for (int i = 0; i < count; ++i) {
      values[i] = (given & (1 << i)) != 0 ? *in_order++ : nullptr;
    }
  }
  // Was it given, and not as NULL?
  bool stated(int argument) const noexcept {
    return values[argument] != nullptr && sqlite3_value_type(values[argument]) != SQLITE_NULL;
  }
};

bool open_rows(Connection* connection, Sql sql, RowsCursor* cursor, Failure* failure) noexcept;

// A copy: the values of a call live only as long as the call.
void bind_copy(sqlite3_stmt* rows, int position, std::string_view text) noexcept;

// Table: visible_columns, argument_count; start(Connection*, given, values, RowsCursor*,
// Failure*) prepares and binds; ended(RowsCursor*) may end it before its last row.
template <typename Table>
struct RowsTable : VirtualTable {
  using Cursor = RowsCursor;

  static RowsCursor* cursor_of(sqlite3_vtab_cursor* cursor) noexcept {
    return reinterpret_cast<RowsCursor*>(cursor);
  }

  static bool ended(RowsCursor*) noexcept { return false; }

  // idxNum is a bit for each argument that is given; their values follow in order.
  static int best_index(sqlite3_vtab*, sqlite3_index_info* info) noexcept {
    int given[Table::argument_count];
    for (int& constraint : given) {
      constraint = -1;
    }
    for (int i = 0; i < info->nConstraint; ++i) {
      const auto& constraint = info->aConstraint[i];
      const int argument = constraint.iColumn - Table::visible_columns;
      if (argument < 0 || constraint.op != SQLITE_INDEX_CONSTRAINT_EQ) {
        continue;
      }
      if (constraint.usable == 0) {
        return SQLITE_CONSTRAINT;  // its value comes from a table not read yet
      }
      given[argument] = i;
    }
    int position = 0;
    for (int argument = 0; argument < Table::argument_count; ++argument) {
      if (given[argument] >= 0) {
        info->aConstraintUsage[given[argument]].argvIndex = ++position;
        info->aConstraintUsage[given[argument]].omit = 1;
        info->idxNum |= 1 << argument;
      }
    }
    info->orderByConsumed =
        info->nOrderBy == 1 && info->aOrderBy[0].iColumn == 0 && info->aOrderBy[0].desc == 0;
    info->estimatedCost = 100;
    info->estimatedRows = 1000;
    return SQLITE_OK;
  }

  static int open(sqlite3_vtab*, sqlite3_vtab_cursor** cursor) noexcept {
    void* memory = sqlite3_malloc(sizeof(typename Table::Cursor));
    if (memory == nullptr) {
      return SQLITE_NOMEM;
    }
    *cursor = &(new (memory) Table::Cursor)->base;
    return SQLITE_OK;
  }

  static int close(sqlite3_vtab_cursor* cursor) noexcept {
    take_back(connection_of(cursor->pVtab), cursor_of(cursor)->sql, cursor_of(cursor)->rows);
    sqlite3_free(cursor);
    return SQLITE_OK;
  }

  static int filter(sqlite3_vtab_cursor* base, int given, const char*, int,
                    sqlite3_value** values) noexcept {
    RowsCursor* cursor = cursor_of(base);
    take_back(connection_of(base->pVtab), cursor->sql, cursor->rows);
    cursor->rows = nullptr;
    Failure failure;
    // A table is asked outside of any call of Fence, and its first step may prepare once more.
    const LimitScope limits(connection_of(base->pVtab)->db);
    const Arguments<Table::argument_count> arguments(given, values);
    if (!Table::start(connection_of(base->pVtab), arguments, cursor, &failure)) {
      return failure.raise(base->pVtab);
    }
    return Table::next(base);
  }

  static int next(sqlite3_vtab_cursor* base) noexcept {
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

  static int eof(sqlite3_vtab_cursor* base) noexcept { return cursor_of(base)->at_row ? 0 : 1; }

  static int column(sqlite3_vtab_cursor* base, sqlite3_context* context, int number) noexcept {
    // The arguments too: SQLite compares them where a condition repeats one.
    sqlite3_result_value(context, sqlite3_column_value(cursor_of(base)->rows, number));
    return SQLITE_OK;
  }
};

}  // namespace fence

#endif
