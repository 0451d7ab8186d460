#include "sqlite_ext/txn/side_connection.h"

#include <new>

#include "sqlite_ext/engine/functions.h"

namespace fence {

namespace {

// Long enough for the readers that a commit with a rollback journal must wait for.
constexpr int busy_timeout_ms = 50;

bool is_shared(Connection* connection) noexcept {
  const char* name = sqlite3_db_filename(connection->db, "main");
  int moved = 0;
  if (name == nullptr || *name == '\0') {
    return false;
  }
  sqlite3_file_control(connection->db, "main", SQLITE_FCNTL_HAS_MOVED, &moved);
  Use use(connection, Sql::locking_mode);
  std::string_view mode;
  return moved == 0 && use.step() && read_text(use.get(), 0, &mode) && mode == "normal";
}

}  // namespace

Connection* SideConnection::open(Connection* beside) noexcept {
  sqlite3_vfs* vfs = nullptr;
  if (sqlite3_txn_state(beside->db, "main") != SQLITE_TXN_NONE || !is_shared(beside) ||
      sqlite3_db_readonly(beside->db, "main") != 0 ||
      sqlite3_file_control(beside->db, "main", SQLITE_FCNTL_VFS_POINTER, &vfs) != SQLITE_OK) {
    return nullptr;
  }
  void* memory = sqlite3_malloc(sizeof(Connection));
  if (memory == nullptr) {
    return nullptr;
  }
  side_ = new (memory) Connection();
  side_->references = 1;  // never released, so that the destructor alone frees it
  side_->min_generation = beside->min_generation;
  side_->incarnation_seen = beside->incarnation_seen;
  side_->counter_seen = beside->counter_seen;
  if (sqlite3_open_v2(sqlite3_db_filename(beside->db, "main"), &side_->db,
                      SQLITE_OPEN_READWRITE | SQLITE_OPEN_PRIVATECACHE | SQLITE_OPEN_NOMUTEX,
                      vfs->zName) != SQLITE_OK ||
      register_statement_owner(side_) != SQLITE_OK || register_guard(side_) != SQLITE_OK ||
      register_append_table(side_) != SQLITE_OK) {  // for Sql::any_write
    return nullptr;
  }
  // Fence as an auto-extension has turned it on, and Fence's statements are top-level ones here.
  sqlite3_db_config(side_->db, SQLITE_DBCONFIG_DEFENSIVE, 0, nullptr);
  sqlite3_busy_timeout(side_->db, busy_timeout_ms);
  return side_;
}

SideConnection::~SideConnection() {
  if (side_ != nullptr) {
    sqlite3_close(side_->db);
    side_->~Connection();
    sqlite3_free(side_);
  }
}

}  // namespace fence
