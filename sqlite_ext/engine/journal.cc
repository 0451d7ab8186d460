#include "sqlite_ext/engine/journal.h"

#include <cstring>
#include <initializer_list>

#include "core/base/layer.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace reasons {
const Reason no_journal = {
    Code::configuration,
    "journal_mode of database main is OFF, so a refused write could not be rolled back",
    "run PRAGMA journal_mode = WAL"};
const Reason memory_journal = {
    Code::configuration,
    "journal_mode of database main is MEMORY, so a crash could corrupt the file",
    "run PRAGMA journal_mode = WAL (or DELETE for a temporary database)"};
const Reason no_locks = {Code::configuration, "database main was opened without file locking",
                         "open it without nolock=1, using a VFS that supports locking"};
const Reason immutable_file = {Code::configuration, "database main was opened as immutable",
                               "open it without immutable=1"};
}  // namespace reasons

namespace {

const Reason moved_file = {Code::configuration,
                           "file of database main was moved, replaced or deleted while it was open",
                           "close every connection to it, then open the file again"};
const Reason deleted_wal = {
    Code::configuration,
    "WAL of database main was deleted while it was open, so this process no longer sees the "
    "commits of others",
    "restart the process, and let it open the database's files only through one copy of SQLite, "
    "because closing any other descriptor drops its locks"};

const char* file_name(sqlite3* db) noexcept { return sqlite3_db_filename(db, "main"); }

bool vfs_has_no_locks(sqlite3* db) noexcept {
  char* name = nullptr;
  if (sqlite3_file_control(db, "main", SQLITE_FCNTL_VFSNAME, &name) != SQLITE_OK ||
      name == nullptr) {
    return false;
  }
  const bool found = std::strstr(name, "unix-none") != nullptr ||
                     std::strstr(name, "win32-none") != nullptr ||
                     std::strstr(name, "win32-longpath-none") != nullptr;
  sqlite3_free(name);
  return found;
}

}  // namespace

const sqlite3_file* open_journal(sqlite3* db) noexcept {
  sqlite3_file* file = nullptr;
  sqlite3_file_control(db, nullptr, SQLITE_FCNTL_JOURNAL_POINTER, &file);
  return file != nullptr && file->pMethods != nullptr ? file : nullptr;
}

bool read_journal_mode(Connection* connection, JournalMode* mode, Failure* failure) noexcept {
  Use use(connection, Sql::journal_mode);
  const unsigned char* name = use.step() ? sqlite3_column_text(use.get(), 0) : nullptr;
  if (name == nullptr) {
    failure->pass_on(connection->db, use.rc());
    return false;
  }
  TextSink(mode->name, sizeof mode->name).put(reinterpret_cast<const char*>(name));
  return true;
}

bool opened_without_locks(Connection* connection) noexcept {
  return sqlite3_uri_boolean(file_name(connection->db), "nolock", 0) != 0 ||
         vfs_has_no_locks(connection->db);
}

bool opened_as_immutable(Connection* connection) noexcept {
  return sqlite3_uri_boolean(file_name(connection->db), "immutable", 0) != 0;
}

const Reason* storage_fault(Connection* connection, const JournalMode& mode) noexcept {
  const char* name = file_name(connection->db);
  if (!layer(Layer::storage_check) || name == nullptr || *name == '\0') {
    return nullptr;
  }
  // Others lock the file that has the name now, and yet share this one's WAL.
  if (has_moved(connection->db) && layer(Layer::file_moved)) {
    return &moved_file;
  }
  if (std::strcmp(mode.name, "wal") == 0 && connection->wal_index.is_deleted(connection)) {
    return &deleted_wal;
  }
  if (opened_without_locks(connection)) {
    return &reasons::no_locks;
  }
  if (opened_as_immutable(connection)) {
    return &reasons::immutable_file;
  }
  if (std::strcmp(mode.name, "off") == 0) {
    return &reasons::no_journal;
  }
  if (std::strcmp(mode.name, "memory") == 0) {
    return &reasons::memory_journal;
  }
  return nullptr;
}

bool check_storage(Connection* connection, Failure* failure) noexcept {
  return connection->storage.check(connection, failure);
}

bool check_wal_at_commit(Connection* connection, Failure* failure) noexcept {
  WalIndex& index = connection->wal_index;
  if (layer(Layer::wal_at_commit) && index.is_watched() &&
      sqlite3_txn_state(connection->db, "main") == SQLITE_TXN_WRITE &&
      index.is_deleted(connection)) {
    failure->refuse(deleted_wal);
    return false;
  }
  return true;
}

void check_wal_at_close(Connection* connection) noexcept {
  // A waiting call may have checked only its side connection, which shares the index.
  for (const Connection* one : {connection, connection->side}) {
    if (layer(Layer::wal_at_close) && one != nullptr &&
        one->wal_index.is_deleted_at_close(one->db)) {
      sqlite3_db_config(connection->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
    }
  }
}

bool CheckedStorage::check(Connection* connection, Failure* failure) noexcept {
  const sqlite3_file* file = open_journal(connection->db);
  if (wal_ != nullptr && !has_moved(connection->db) &&
      ((file == wal_ && file->pMethods == methods_) || !layer(Layer::wal_left)) &&
      !connection->wal_index.is_deleted(connection)) {
    // Resets it: left unfinished by the application, it would stand in the way of every COMMIT.
    const Use unasked(connection, Sql::journal_mode);
    return true;
  }
  *this = CheckedStorage();
  JournalMode mode;
  if (!read_journal_mode(connection, &mode, failure)) {
    return false;
  }
  if (const Reason* fault = storage_fault(connection, mode)) {
    failure->refuse(*fault);
    return false;
  }
  wal_named_ = std::strcmp(mode.name, "wal") == 0;
  return true;
}

void CheckedStorage::opened(sqlite3* db) noexcept {
  if (wal_named_) {
    wal_named_ = false;
    wal_ = open_journal(db);
    methods_ = wal_ == nullptr ? nullptr : wal_->pMethods;
  }
}

}  // namespace fence
