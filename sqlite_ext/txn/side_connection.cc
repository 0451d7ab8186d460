#include "sqlite_ext/txn/side_connection.h"

#include <cstring>
#include <new>

#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/own_rows.h"

namespace fence {

namespace {

// Long enough for the readers that a commit with a rollback journal must wait for.
constexpr int busy_timeout_ms = 50;

bool is_shared(Connection* connection) noexcept {
  const char* name = sqlite3_db_filename(connection->db, "main");
  if (name == nullptr || *name == '\0' || has_moved(connection->db) ||
      sqlite3_db_readonly(connection->db, "main") != 0) {
    return false;
  }
  Use use(connection, Sql::locking_mode);
  std::string_view mode;
  return use.step() && read_text(use.get(), 0, &mode) && mode == "normal";
}

bool open_side(Connection* caller) noexcept {
  sqlite3_vfs* vfs = nullptr;
  if (sqlite3_file_control(caller->db, "main", SQLITE_FCNTL_VFS_POINTER, &vfs) != SQLITE_OK) {
    return false;
  }
  void* memory = sqlite3_malloc(sizeof(Connection));
  if (memory == nullptr) {
    return false;
  }
  auto* side = new (memory) Connection();
  caller->side = side;
  side->references = 1;  // never released, so that close_side alone frees it
  if (sqlite3_open_v2(sqlite3_db_filename(caller->db, "main"), &side->db,
                      SQLITE_OPEN_READWRITE | SQLITE_OPEN_PRIVATECACHE | SQLITE_OPEN_NOMUTEX,
                      vfs->zName) != SQLITE_OK ||
      register_statement_owner(side) != SQLITE_OK || register_guard(side) != SQLITE_OK ||
      register_append_table(side) != SQLITE_OK) {  // for Sql::any_write
    return false;
  }
  note_main_file(side);
  // Fence as an auto-extension has turned it on, and Fence's statements are top-level ones here.
  sqlite3_db_config(side->db, SQLITE_DBCONFIG_DEFENSIVE, 0, nullptr);
  sqlite3_busy_timeout(side->db, busy_timeout_ms);
  return true;
}

// Empty where an authorizer or the build of SQLite hides it.
struct PragmaValue {
  char text[sizeof "-9223372036854775808"] = {};

  PragmaValue(Connection* connection, const char* name) noexcept {
    OwnRows rows(connection);
    Failure unread;
    if (rows.start("PRAGMA main.%.*s", name, &unread) && rows.step(&unread)) {
      TextSink(text, sizeof text).put(rows.text(0));
    }
  }
  bool is(const char* other) const noexcept { return std::strcmp(text, other) == 0; }
};

}  // namespace

Connection* side_connection(Connection* caller) noexcept {
  if (sqlite3_txn_state(caller->db, "main") != SQLITE_TXN_NONE) {
    return nullptr;
  }
  if (!is_shared(caller) || (caller->side == nullptr && !open_side(caller))) {
    close_side(caller);
    return nullptr;
  }
  Connection* side = caller->side;
  side->min_generation = caller->min_generation;
  side->incarnation_seen = caller->incarnation_seen;
  side->counter_seen = caller->counter_seen;
  return side;
}

void copy_pragmas(Connection* caller, Connection* side) noexcept {
  for (const char* name :
       {"journal_mode", "synchronous", "fullfsync", "checkpoint_fullfsync", "wal_autocheckpoint",
        "journal_size_limit", "secure_delete", "query_only"}) {
    const PragmaValue wanted(caller, name);
    const PragmaValue now(side, name);
    // WAL is a property of the file, which one of the two may not have noticed yet.
    if (wanted.is("") || now.is("") || wanted.is(now.text) || wanted.is("wal") || now.is("wal")) {
      continue;
    }
    char setting[64];
    // secure_delete reports FAST as 2, but would read that as ON.
    const bool fast = std::strcmp(name, "secure_delete") == 0 && wanted.is("2");
    sqlite3_snprintf(sizeof setting, setting, "%s = %s", name, fast ? "FAST" : wanted.text);
    Failure unused;
    run_own(side, "PRAGMA main.%.*s", setting, &unused);
  }
}

NoBusyTimeout::NoBusyTimeout(Connection* caller) noexcept : db_(caller->db) {
  OwnRows rows(caller);
  Failure unread;
  if (rows.start("PRAGMA %.*s", "busy_timeout", &unread) && rows.step(&unread)) {
    timeout_ms_ = static_cast<int>(rows.number(0));
  }
  if (timeout_ms_ != 0) {
    sqlite3_busy_timeout(db_, 0);
  }
}

void NoBusyTimeout::end() const noexcept {
  if (timeout_ms_ != 0) {
    sqlite3_busy_timeout(db_, timeout_ms_);
  }
}

bool shares_cache(sqlite3* db) noexcept {
  int whole = 0;
  int own_part = 0;
  int unused = 0;
  sqlite3_db_status(db, SQLITE_DBSTATUS_CACHE_USED, &whole, &unused, 0);
  sqlite3_db_status(db, SQLITE_DBSTATUS_CACHE_USED_SHARED, &own_part, &unused, 0);
  return own_part != whole;
}

}  // namespace fence
