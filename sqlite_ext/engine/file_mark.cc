#include "sqlite_ext/engine/file_mark.h"

#include <cstring>

#include "sqlite_ext/base/file_system.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace {

FileMark mark_of(sqlite3* db, const char* schema) noexcept {
  FileMark mark;
  const char* name = sqlite3_db_filename(db, schema);
  const FileStatus status = name == nullptr || *name == '\0' ? FileStatus() : status_of_file(name);
  if (!status.known) {
    return mark;
  }
  constexpr unsigned char no_key[16] = {};
  SipHash128 hash(no_key);
  for (const uint64_t number : {uint64_t{status.device_major}, uint64_t{status.device_minor},
                                status.inode, static_cast<uint64_t>(status.born_ns)}) {
    hash.add_u64(number);
  }
  const Seal sum = hash.finish();
  std::memcpy(mark.bytes, sum.bytes, sizeof mark.bytes);
  return mark;
}

}  // namespace

bool operator==(const FileMark& left, const FileMark& right) noexcept {
  return std::memcmp(left.bytes, right.bytes, sizeof left.bytes) == 0;
}

// Asked once: a connection never changes its file.
const FileMark& mark_of_main(Connection* connection) noexcept {
  if (!connection->file_known) {
    connection->file = mark_of(connection->db, "main");
    connection->file_known = true;
  }
  return connection->file;
}

bool is_open_here(Connection* connection, const FileMark& mark) noexcept {
  constexpr int names_schemas = 3039000;  // the first SQLite that does
  constexpr int first_attached = 2;
  if (mark_of_main(connection) == mark) {
    return true;
  }
  const char* schema = nullptr;
  for (int i = first_attached; sqlite3_libversion_number() >= names_schemas &&
                               (schema = sqlite3_db_name(connection->db, i)) != nullptr;
       ++i) {
    if (mark_of(connection->db, schema) == mark) {
      return true;
    }
  }
  return false;
}

}  // namespace fence
