#include "sqlite_ext/txn/side_connection.h"

#include <cstring>

#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/query.h"

namespace fence {

namespace {

// Long enough for the readers that a commit with a rollback journal must wait for.
constexpr int busy_timeout_ms = 50;

bool is_shared(Call& call) {
  const char* name = sqlite3_db_filename(call.db(), "main");
  if (name == nullptr || *name == '\0' || has_moved(call.db()) ||
      sqlite3_db_readonly(call.db(), "main") != 0) {
    return false;
  }
  Attempt attempt(call);
  PlainQuery mode(attempt, Sql::locking_mode);
  return mode.next() && mode.text(0) == "normal";
}

bool open_side(Connection* caller) {
  sqlite3_vfs* vfs = nullptr;
  if (sqlite3_file_control(caller->db, "main", SQLITE_FCNTL_VFS_POINTER, &vfs) != SQLITE_OK) {
    return false;
  }
  // Its first reference is never released, so that close_side alone frees it.
  Connection* side = caller->side = make_connection();
  if (side == nullptr) {
    return false;
  }
  if (sqlite3_open_v2(sqlite3_db_filename(caller->db, "main"), &side->db,
                      SQLITE_OPEN_READWRITE | SQLITE_OPEN_PRIVATECACHE | SQLITE_OPEN_NOMUTEX,
                      vfs->zName) != SQLITE_OK ||
      register_statement_owner(side) != SQLITE_OK || register_guard(side) != SQLITE_OK ||
      register_append_table(side) != SQLITE_OK) {  // Sql::any_write needs it.
    return false;
  }
  note_main_file(side);
  // Fence as an auto-extension has turned it on, and Fence's statements are top-level ones here.
  sqlite3_db_config(side->db, SQLITE_DBCONFIG_DEFENSIVE, 0, nullptr);
  sqlite3_busy_timeout(side->db, busy_timeout_ms);
  return true;
}

// It is empty if an authorizer or the build of SQLite hides it.
struct PragmaValue {
  char text[sizeof "-9223372036854775808"] = {};

  PragmaValue(Call& call, Connection* connection, const char* name) {
    Attempt attempt(call, connection);
    if (OneOffQuery pragma(attempt, "PRAGMA main.%.*s", name); pragma.next()) {
      TextSink(text, sizeof text).put(pragma.text(0));
    }
  }
  bool is(const char* other) const { return std::strcmp(text, other) == 0; }
};

}  // namespace

Connection* side_connection(Call& call) {
  Connection* caller = call.connection();
  if (!call.ok() || sqlite3_txn_state(caller->db, "main") != SQLITE_TXN_NONE) {
    return nullptr;
  }
  if (!is_shared(call) || (caller->side == nullptr && !open_side(caller))) {
    close_side(caller);
    return nullptr;
  }
  Connection* side = caller->side;
  side->min_generation = caller->min_generation;
  side->incarnation_seen = caller->incarnation_seen;
  side->counter_seen = caller->counter_seen;
  return side;
}

void copy_pragmas(Call& call, Connection* side) {
  for (const char* name :
       {"journal_mode", "synchronous", "fullfsync", "checkpoint_fullfsync", "wal_autocheckpoint",
        "journal_size_limit", "secure_delete", "query_only"}) {
    const PragmaValue wanted(call, call.connection(), name);
    const PragmaValue now(call, side, name);
    // WAL is a property of the file, which one of the two may not have noticed yet.
    if (wanted.is("") || now.is("") || wanted.is(now.text) || wanted.is("wal") || now.is("wal")) {
      continue;
    }
    char setting[64];
    // secure_delete reports FAST as 2, but would read that as ON.
    const bool fast = std::strcmp(name, "secure_delete") == 0 && wanted.is("2");
    sqlite3_snprintf(sizeof setting, setting, "%s = %s", name, fast ? "FAST" : wanted.text);
    Attempt attempt(call, side);
    OneOffQuery(attempt, "PRAGMA main.%.*s", setting).run();
  }
}

NoBusyTimeout::NoBusyTimeout(Call& call) : db_(call.db()) {
  Attempt attempt(call);
  if (OneOffQuery pragma(attempt, "PRAGMA %.*s", "busy_timeout"); pragma.next()) {
    timeout_ms_ = static_cast<int>(pragma.integer(0));
  }
  if (timeout_ms_ != 0) {
    sqlite3_busy_timeout(db_, 0);
  }
}

void NoBusyTimeout::end() const {
  if (timeout_ms_ != 0) {
    sqlite3_busy_timeout(db_, timeout_ms_);
  }
}

bool shares_cache(sqlite3* db) {
  int whole = 0;
  int own_part = 0;
  int unused = 0;
  sqlite3_db_status(db, SQLITE_DBSTATUS_CACHE_USED, &whole, &unused, 0);
  sqlite3_db_status(db, SQLITE_DBSTATUS_CACHE_USED_SHARED, &own_part, &unused, 0);
  return own_part != whole;
}

}  // namespace fence
