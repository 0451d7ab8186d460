#include "sqlite_ext/engine/guard.h"

#include <cstring>

#include "core/base/layer.h"
#include "core/base/text_sink.h"
#include "sqlite_ext/base/own_tables.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace reasons {
const Reason direct_write = {Code::not_asserted, "cannot write directly to Fence's internal tables",
                             "use functions such as fenced_append and oplog_metadata_upsert"};
const Reason write_suppressed = {
    Code::guard_broken,
    "write was skipped or not checked because a Fence trigger is missing, disabled or overridden",
    "run SELECT * FROM fence_doctor, and find out what modified the triggers on Fence's tables"};
const Reason write_refused = {
    Code::guard_broken,
    "an internal statement of Fence failed because its tables, triggers or guard function were "
    "replaced, or because an authorizer or limit on this connection blocks it",
    "retry on a new connection without an authorizer or limits; if that fails too, run SELECT * "
    "FROM fence_doctor"};
}  // namespace reasons

bool Ticket::disarm() noexcept {
  const bool used = left_ == 0;
  arm(nullptr, 0);
  return used;
}

bool Ticket::admit(int count, sqlite3_value** values) noexcept {
  if (left_ == 0 || count != row_->count + 1 || !same_value(values[0], text_field(row_->kind))) {
    return false;
  }
  for (int i = 0; i < row_->count; ++i) {
    if (!same_value(values[i + 1], row_->fields[i])) {
      return false;
    }
  }
  ++row_;
  --left_;
  return true;
}

namespace {

void guard(sqlite3_context* context, int count, sqlite3_value** values) noexcept {
  auto* connection = static_cast<Connection*>(sqlite3_user_data(context));
  if (connection->probe.active) {
    ++connection->probe.functions;
    return;  // NULL, which no trigger takes for an agreement
  }
  if (connection->ticket.admit(count, values)) {
    sqlite3_result_int(context, 1);
    return;
  }
  Failure failure;
  failure.refuse(reasons::direct_write);
  failure.raise(context);
}

// One more than the columns that are passed: see sql/sqlite/state/triggers.sql.
constexpr int arities[] = {1, 2, 3, 4, 5, 7, 8, 9, 10, 14};

// Errors of the storage or of the moment keep their own meaning; what is left
// comes from somebody who stands between Fence and its tables.
bool is_environment(int rc) noexcept {
  switch (rc & 0xff) {
    case SQLITE_BUSY:
    case SQLITE_LOCKED:
    case SQLITE_NOMEM:
    case SQLITE_READONLY:
    case SQLITE_INTERRUPT:
    case SQLITE_IOERR:
    case SQLITE_CORRUPT:
    case SQLITE_FULL:
    case SQLITE_CANTOPEN:
    case SQLITE_TOOBIG:
    case SQLITE_NOTADB:
      return true;
    default:
      return false;
  }
}

int bind_rows(sqlite3_stmt* statement, const Row* rows, int count, unsigned varying) noexcept {
  int position = 0;
  int rc = SQLITE_OK;
  const auto bind = [&](const Row& row, unsigned fields) {
    for (int i = 0; i < row.count && rc == SQLITE_OK; ++i) {
      if ((fields >> i & 1U) != 0) {
        rc = bind_field(statement, ++position, row.fields[i]);
      }
    }
  };
  bind(rows[0], ~varying);
  for (int i = 0; i < count && varying != 0; ++i) {
    bind(rows[i], varying);
  }
  return rc;
}

}  // namespace

int register_guard(Connection* connection) noexcept {
  const int flags = SQLITE_UTF8 | (layer(Layer::innocuous) ? SQLITE_INNOCUOUS : 0);
  for (const int arity : arities) {
    ++connection->references;
    const int rc = sqlite3_create_function_v2(connection->db, guard_name, arity, flags, connection,
                                              guard, nullptr, nullptr, release_connection);
    if (rc != SQLITE_OK) {
      return rc;
    }
  }
  return SQLITE_OK;
}

bool guard_reached(Connection* connection) noexcept {
  char sql[512];
  TextSink sink(sql, sizeof sql);
  sink.put("SELECT 1");
  for (const int arity : arities) {
    sink.put(", ");
    sink.put(guard_name);
    sink.put("(0");
    for (int i = 1; i < arity; ++i) {
      sink.put(",0");
    }
    sink.put(")");
  }
  return functions_reached(connection, sql, sizeof arities / sizeof *arities);
}

bool write_row(Connection* connection, Sql sql, const Row& row, Failure* failure) noexcept {
  return write_rows(connection, sql, &row, 1, 0, failure);
}

bool write_rows(Connection* connection, Sql sql, const Row* rows, int count, unsigned varying,
                Failure* failure) noexcept {
  Use use(connection, sql);
  bool checked = false;
  if (use.ready()) {
    const int rc = bind_rows(use.get(), rows, count, varying);
    if (rc != SQLITE_OK) {
      failure->pass_on(connection->db, rc);
      return false;
    }
    connection->transaction.logs.count_own(count);
    connection->ticket.arm(rows, count);
    use.run();
    checked = connection->ticket.disarm();
  }
  if (use.rc() != SQLITE_OK && is_environment(use.rc())) {
    failure->pass_on(connection->db, use.rc());
    return false;
  }
  if (use.rc() != SQLITE_OK) {
    failure->refuse(reasons::write_refused);
    return false;
  }
  const bool arrived = sqlite3_changes(connection->db) == count;
  if (layer(Layer::self_check) && !(arrived && (checked || !layer(Layer::guard)))) {
    failure->refuse(reasons::write_suppressed);
    return false;
  }
  return true;
}

namespace {

// Each of them would let a write pass unchecked.
constexpr const char* guarded_pragmas[] = {"writable_schema", "ignore_check_constraints",
                                           "schema_version"};

bool is_own_table(const char* name) noexcept {
  if (name == nullptr) {
    return false;
  }
  for (const char* own : own_tables) {
    if (sqlite3_stricmp(name, own) == 0) {
      return true;
    }
  }
  return sqlite3_stricmp(name, "fence") == 0;
}

bool is_own_object(const char* name) noexcept {
  return name != nullptr && sqlite3_strnicmp(name, "fence_", 6) == 0;
}

// A trigger or an index of a protected table. Its table is not dropped without them, either.
bool is_part_of_protection(const char* name) noexcept {
  constexpr int size = 8;
  return name != nullptr && sqlite3_strnicmp(name, protection_prefix, size) == 0;
}

// Switching off is always allowed.
bool is_guarded_pragma(const char* name, const char* value) noexcept {
  if (sqlite3_stricmp(value, "off") == 0 && sqlite3_stricmp(name, "schema_version") != 0) {
    return false;
  }
  for (const char* guarded : guarded_pragmas) {
    if (name != nullptr && sqlite3_stricmp(name, guarded) == 0) {
      return true;
    }
  }
  return false;
}

bool is_write(int action) noexcept {
  return action == SQLITE_INSERT || action == SQLITE_UPDATE || action == SQLITE_DELETE;
}

// Is it main, under whatever name? SQLITE_DBCONFIG_MAINDBNAME renames it, and its
// file can be attached a second time. VACUUM copies into a file of its own.
bool is_main(sqlite3* db, const char* database) noexcept {
  if (database == nullptr || sqlite3_stricmp(database, "main") == 0) {
    return true;
  }
  const char* file = sqlite3_db_filename(db, database);
  const char* own = sqlite3_db_filename(db, "main");
  return file != nullptr && own != nullptr && *own != '\0' && std::strcmp(file, own) == 0;
}

// With triggers switched off a protected table would be open.
bool triggers_fire(const Connection& connection, const char* table) noexcept {
  int enabled = 1;
  sqlite3_db_config(connection.db, SQLITE_DBCONFIG_ENABLE_TRIGGER, -1, &enabled);
  return enabled != 0 || table == nullptr || !connection.protected_tables.may_protect(table);
}

// May the application do this? What the arguments mean depends on the action:
// https://www.sqlite.org/c3ref/c_alter_table.html
bool application_may(const Connection& connection, int action, const char* first,
                     const char* second, const char* database) noexcept {
  // Another file that is attached has its triggers. A TEMP trigger on a table of
  // main counts as TEMP.
  sqlite3* db = connection.db;
  const bool in_main = is_main(db, database);
  switch (action) {
    case SQLITE_INSERT:
    case SQLITE_UPDATE:
    case SQLITE_DELETE:
      return !in_main || (!is_own_table(first) && triggers_fire(connection, first));
    case SQLITE_DROP_TABLE:
    case SQLITE_DROP_VTABLE:
      return !in_main || !is_own_table(first);
    case SQLITE_CREATE_TRIGGER:
    case SQLITE_CREATE_INDEX:
    case SQLITE_DROP_TRIGGER:
    case SQLITE_DROP_INDEX:
      return !in_main || (!is_own_table(second) && !is_part_of_protection(first));
    case SQLITE_CREATE_TEMP_TRIGGER:
      return !is_own_table(second);
    case SQLITE_ALTER_TABLE:  // (schema, table)
      return !is_own_table(second) || !is_main(db, first);
    case SQLITE_PRAGMA:
      return second == nullptr || !is_guarded_pragma(first, second);
    default:
      return true;
  }
}

int authorize(void* data, int action, const char* first, const char* second, const char* database,
              const char* trigger) noexcept {
  auto* connection = static_cast<Connection*>(data);
  ++connection->probe.authorizer;
  if (connection->armed) {
    // Fence's own statement; but a foreign trigger may have slipped in below it.
    const bool foreign =
        is_write(action) && is_own_table(first) && trigger != nullptr && !is_own_object(trigger);
    return foreign ? SQLITE_DENY : SQLITE_OK;
  }
  return application_may(*connection, action, first, second, database) ? SQLITE_OK : SQLITE_DENY;
}

}  // namespace

void switch_authorizer(Connection* connection, bool on) noexcept {
  const bool install = on && layer(Layer::authorizer);
  sqlite3_set_authorizer(connection->db, install ? authorize : nullptr,
                         install ? connection : nullptr);
  connection->authorizer = on;
  if (install) {
    Failure unread;  // where Fence is not installed there are none
    connection->protected_tables.refresh(connection, &unread);
  }
}

}  // namespace fence
