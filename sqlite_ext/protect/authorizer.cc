#include "sqlite_ext/protect/authorizer.h"

#include <algorithm>
#include <cstring>

#include "core/base/layer.h"
#include "sqlite_ext/base/own_tables.h"
#include "sqlite_ext/engine/call.h"
#include "sqlite_ext/protect/protected_tables.h"

namespace fence {

namespace {

// Each of them would let a write pass unchecked.
constexpr const char* guarded_pragmas[] = {"writable_schema", "ignore_check_constraints",
                                           "schema_version"};

// SQLite's comparisons take a null name, which equals no other.
bool is_among(const char* name, std::span<const char* const> names) {
  return std::ranges::any_of(names,
                             [&](const char* one) { return sqlite3_stricmp(name, one) == 0; });
}

bool has_prefix(const char* name, const char* prefix) {
  return sqlite3_strnicmp(name, prefix, static_cast<int>(std::strlen(prefix))) == 0;
}

bool is_own_table(const char* name) {
  return is_among(name, own_tables) || sqlite3_stricmp(name, "fence") == 0;
}

// Switching off is always allowed.
bool is_guarded_pragma(const char* name, const char* value) {
  const bool switches_off =
      sqlite3_stricmp(value, "off") == 0 && sqlite3_stricmp(name, "schema_version") != 0;
  return !switches_off && is_among(name, guarded_pragmas);
}

bool is_write(int action) {
  return action == SQLITE_INSERT || action == SQLITE_UPDATE || action == SQLITE_DELETE;
}

// Is it main, under whatever name? SQLITE_DBCONFIG_MAINDBNAME renames it, and its
// file can be attached a second time. VACUUM copies into a file of its own.
bool is_main(sqlite3* db, const char* database) {
  if (database == nullptr || sqlite3_stricmp(database, "main") == 0) {
    return true;
  }
  const char* file = sqlite3_db_filename(db, database);
  const char* own = sqlite3_db_filename(db, "main");
  return file != nullptr && own != nullptr && *own != '\0' && std::strcmp(file, own) == 0;
}

// With triggers switched off a protected table would be open.
bool triggers_fire(const Connection& connection, const char* table) {
  int enabled = 1;
  sqlite3_db_config(connection.db, SQLITE_DBCONFIG_ENABLE_TRIGGER, -1, &enabled);
  return enabled != 0 || table == nullptr || !connection.protected_tables.may_protect(table);
}

// May the application do this? What the arguments mean depends on the action:
// https://www.sqlite.org/c3ref/c_alter_table.html
bool application_may(const Connection& connection, int action, const char* first,
                     const char* second, const char* database) {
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
      // A protected table is not dropped without its triggers and its index, either.
      return !in_main || (!is_own_table(second) && !has_prefix(first, protection_prefix));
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
              const char* trigger) {
  auto* connection = static_cast<Connection*>(data);
  ++connection->probe.authorizer;
  if (connection->armed) {
    // Fence's own statement; but a foreign trigger may have slipped in below it.
    const bool foreign = is_write(action) && is_own_table(first) && trigger != nullptr &&
                         !has_prefix(trigger, own_prefix);
    return foreign ? SQLITE_DENY : SQLITE_OK;
  }
  return application_may(*connection, action, first, second, database) ? SQLITE_OK : SQLITE_DENY;
}

}  // namespace

void switch_authorizer(Connection* connection, bool on) {
  const bool install = on && layer(Layer::authorizer);
  sqlite3_set_authorizer(connection->db, install ? authorize : nullptr,
                         install ? connection : nullptr);
  connection->authorizer = on;
  if (install) {
    Call unread(connection);  // where Fence is not installed there are none
    connection->protected_tables.refresh(unread);
  }
}

}  // namespace fence
