// What fence_doctor finds of main's file: how it is written, and where it lies. Nothing of a
// database in memory: nobody else can open it, and it ends with its process.
#include <cstring>

#include "sqlite_ext/base/file_system.h"
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/diagnose/verify_walk.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/storage.h"

namespace fence {

namespace {

constexpr const char* make_wal = "PRAGMA main.journal_mode = WAL";

void add(Weakness kind, const char* object, const char* repair, Diagnosis* diagnosis) noexcept {
  diagnosis->add(kind);
  diagnosis->object("%s", object);
  diagnosis->repair("%s", repair);
}

bool find_journal(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  JournalMode mode;
  if (!read_journal_mode(connection, &mode, failure)) {
    return false;
  }
  constexpr const char* object = "pragma journal_mode";
  if (std::strcmp(mode.name, "off") == 0) {
    add(Weakness::journal_off, object, make_wal, diagnosis);
  } else if (std::strcmp(mode.name, "memory") == 0) {
    add(Weakness::journal_memory, object, make_wal, diagnosis);
  } else if (std::strcmp(mode.name, "wal") != 0) {
    add(Weakness::journal_rollback, object, make_wal, diagnosis);
    diagnosis->detail("%s", mode.name);
  }
  return true;
}

bool find_durability(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  int level = 0;
  if (!read_number(connection, "PRAGMA main.synchronous", &level, failure)) {
    return false;
  }
  if (level < 2) {
    add(level == 0 ? Weakness::synchronous_off : Weakness::synchronous_normal, "pragma synchronous",
        "PRAGMA main.synchronous = FULL", diagnosis);
  }
  return true;
}

bool find_locking(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  if (opened_as_immutable(connection)) {
    return true;  // which takes no lock, and calls it exclusive
  }
  Walk walk;
  if (!walk.start(connection, "PRAGMA main.locking_mode", {}, failure)) {
    return false;
  }
  if (walk.at_row() &&
      sqlite3_stricmp(reinterpret_cast<const char*>(sqlite3_column_text(walk.row(), 0)),
                      "exclusive") == 0) {
    // The lock goes with the next reading.
    add(Weakness::exclusive_locking, "pragma locking_mode",
        "PRAGMA main.locking_mode = NORMAL; SELECT count(*) FROM main.sqlite_schema", diagnosis);
  }
  return true;
}

void find_opening(Connection* connection, Diagnosis* diagnosis) noexcept {
  if (opened_without_locks(connection)) {
    add(Weakness::no_locks, "file",
        "-- sqlite3_close(db), then open it without nolock=1 and with a VFS that locks", diagnosis);
  }
  if (opened_as_immutable(connection)) {
    add(Weakness::immutable, "file", "-- sqlite3_close(db), then open it without immutable=1",
        diagnosis);
  }
}

void find_place(Connection* connection, const char* name, Diagnosis* diagnosis) noexcept {
  const char* network = network_of_file(name);
  if (network != nullptr) {
    diagnosis->add(Weakness::network);
    diagnosis->object("file %s", name);
    diagnosis->detail("%s", network);
    diagnosis->repair("-- move the file to a disk of the machine whose processes use it");
  }
  const FileStatus status = status_of_file(name);
  if (status.links > 1) {
    diagnosis->add(Weakness::hard_links);
    diagnosis->object("file %s", name);
    diagnosis->detail("%lld", static_cast<long long>(status.links));
    diagnosis->repair("-- find / -xdev -inum %lld names them: rm all but one",
                      static_cast<long long>(status.inode));
  }
  int moved = 0;
  if (sqlite3_file_control(connection->db, "main", SQLITE_FCNTL_HAS_MOVED, &moved) == SQLITE_OK &&
      moved != 0) {
    diagnosis->add(Weakness::moved);
    diagnosis->object("file %s", name);
    diagnosis->repair("-- sqlite3_close(db), then open the file that is meant by its name");
  }
}

}  // namespace

bool find_file_faults(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  const char* name = file_of_main(connection);
  if (name == nullptr) {
    return true;
  }
  find_opening(connection, diagnosis);
  find_place(connection, name, diagnosis);
  return find_journal(connection, diagnosis, failure) &&
         find_durability(connection, diagnosis, failure) &&
         find_locking(connection, diagnosis, failure);
}

}  // namespace fence
