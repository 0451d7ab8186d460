#include "sqlite_ext/engine/journal.h"

#include <cstring>
#include <initializer_list>

#include "core/base/layer.h"
#include "sqlite_ext/engine/query.h"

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

const char* file_name(sqlite3* db) { return sqlite3_db_filename(db, "main"); }

bool vfs_has_no_locks(sqlite3* db) {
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

const sqlite3_file* open_journal(sqlite3* db) {
  sqlite3_file* file = nullptr;
  sqlite3_file_control(db, nullptr, SQLITE_FCNTL_JOURNAL_POINTER, &file);
  return file != nullptr && file->pMethods != nullptr ? file : nullptr;
}

JournalMode read_journal_mode(Call& call) {
  JournalMode mode;
  PlainQuery pragma(call, Sql::journal_mode);
  if (pragma.expect_row() && pragma.text(0).data() == nullptr) {
    call.pass_on(SQLITE_OK);  // An authorizer has hidden it.
  }
  TextSink(mode.name, sizeof mode.name).put(pragma.text(0));
  return mode;
}

bool opened_without_locks(Connection* connection) {
  return sqlite3_uri_boolean(file_name(connection->db), "nolock", 0) != 0 ||
         vfs_has_no_locks(connection->db);
}

bool opened_as_immutable(Connection* connection) {
  return sqlite3_uri_boolean(file_name(connection->db), "immutable", 0) != 0;
}

const Reason* storage_fault(Connection* connection, const JournalMode& mode) {
  const char* name = file_name(connection->db);
  if (!layer(Layer::storage_check) || name == nullptr || *name == '\0') {
    return nullptr;
  }
  // Others lock the file that has the name now, and yet share this one's WAL.
  if (has_moved(connection->db) && layer(Layer::file_moved)) {
    return &moved_file;
  }
  if (mode.is("wal") && connection->wal_index.is_deleted(connection)) {
    return &deleted_wal;
  }
  if (opened_without_locks(connection)) {
    return &reasons::no_locks;
  }
  if (opened_as_immutable(connection)) {
    return &reasons::immutable_file;
  }
  if (mode.is("off")) {
    return &reasons::no_journal;
  }
  if (mode.is("memory")) {
    return &reasons::memory_journal;
  }
  return nullptr;
}

void check_storage(Call& call) {
  if (call.ok()) {
    call.connection()->storage.check(call);
  }
}

void check_wal_at_commit(Call& call) {
  WalIndex& index = call.connection()->wal_index;
  if (call.ok() && layer(Layer::wal_at_commit) && index.is_watched() &&
      sqlite3_txn_state(call.db(), "main") == SQLITE_TXN_WRITE) {
    call.require(!index.is_deleted(call.connection()), deleted_wal);
  }
}

void check_wal_at_close(Connection* connection) {
  // A waiting call may have checked only its side connection, which shares the index.
  for (const Connection* one : {connection, connection->side}) {
    if (layer(Layer::wal_at_close) && one != nullptr &&
        one->wal_index.is_deleted_at_close(one->db)) {
      sqlite3_db_config(connection->db, SQLITE_DBCONFIG_NO_CKPT_ON_CLOSE, 1, nullptr);
    }
  }
}

void CheckedStorage::check(Call& call) {
  Connection* connection = call.connection();
  const sqlite3_file* file = open_journal(call.db());
  if (wal_ != nullptr && !has_moved(call.db()) &&
      ((file == wal_ && file->pMethods == methods_) || !layer(Layer::wal_left)) &&
      !connection->wal_index.is_deleted(connection)) {
    // This resets the pragma. If the application had left it unfinished, no COMMIT would succeed.
    const Use unasked(connection, Sql::journal_mode);
    return;
  }
  *this = CheckedStorage();
  const JournalMode mode = read_journal_mode(call);
  if (call.ok()) {
    call.check(storage_fault(connection, mode));
  }
  wal_named_ = call.ok() && mode.is("wal");
}

void CheckedStorage::opened(sqlite3* db) {
  if (wal_named_) {
    wal_named_ = false;
    wal_ = open_journal(db);
    methods_ = wal_ == nullptr ? nullptr : wal_->pMethods;
  }
}

}  // namespace fence
