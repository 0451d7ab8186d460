#include "sqlite_ext/engine/wal_index.h"

#include <string_view>

#include "core/base/layer.h"
#include "sqlite_ext/base/platform.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace {

uint64_t named_inode(sqlite3* db) noexcept { return inode_of_shm(sqlite3_db_filename(db, "main")); }

// Unknown if the pragma fails, or an authorizer hides it.
Maybe<bool> pragma_is(Connection* connection, Sql pragma, std::string_view wanted) noexcept {
  Use use(connection, pragma);
  std::string_view value;
  return use.step() && read_column(Row(use.get()), 0, value) ? value == wanted : Maybe<bool>();
}

// Only for an open WAL under normal locking. Otherwise this would create a -shm file.
const void* address_of_index(sqlite3* db) noexcept {
  constexpr int region_bytes = 32768;  // https://sqlite.org/walformat.html
  sqlite3_file* file = nullptr;
  volatile void* address = nullptr;
  sqlite3_file_control(db, "main", SQLITE_FCNTL_FILE_POINTER, static_cast<void*>(&file));
  file->pMethods->xShmMap(file, 0, region_bytes, 0, &address);
  return const_cast<const void*>(address);
}

}  // namespace

// Another inode alone proves nothing: a change of the journal mode replaces the file, too.
bool WalIndex::is_deleted(Connection* connection) noexcept {
  watched_ = true;
  if (deleted_ || !layer(Layer::wal_deleted)) {
    return deleted_;
  }
  const uint64_t inode = named_inode(connection->db);
  if (inode_.known && inode == inode_.value) {
    return false;
  }
  const Maybe<bool> deleted = maps_deleted_shm({}) ? is_own_mapping_deleted(connection) : false;
  deleted_ = deleted.value;
  if (deleted.known) {
    inode_ = inode;
  }
  return deleted_;
}

bool WalIndex::is_deleted_at_close(sqlite3* db) const noexcept {
  return deleted_ || (inode_.known && named_inode(db) != inode_.value && is_known_file_deleted());
}

bool WalIndex::is_known_file_deleted() const noexcept {
  return inode_.value != 0 && maps_deleted_shm({.inode = inode_.value});
}

// The deleted file may be that of another connection, even one to an earlier database of this name.
Maybe<bool> WalIndex::is_own_mapping_deleted(Connection* connection) const noexcept {
  const Maybe<bool> in_wal = pragma_is(connection, Sql::journal_mode, "wal");
  const Maybe<bool> shares = pragma_is(connection, Sql::locking_mode, "normal");
  if (in_wal.known && !in_wal.value) {
    return false;
  }
  if (in_wal.value && shares.value && open_journal(connection->db) != nullptr) {
    const void* address = address_of_index(connection->db);
    return address != nullptr ? maps_deleted_shm({.address = address}) : Maybe<bool>();
  }
  // Under exclusive locking, the index is in a file only if it was there before.
  const bool deleted = is_known_file_deleted();
  return deleted || (shares.known && !shares.value) ? deleted : Maybe<bool>();
}

}  // namespace fence
