// What fence_doctor finds of main's file: how it is written, and where it lies. Nothing of a
// database in memory: nobody else can open it, and it ends with its process.
#include <cstring>

#include "sqlite_ext/base/platform.h"
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/diagnose/verify_key.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/journal.h"

namespace fence {

namespace {

constexpr const char* make_wal = "PRAGMA main.journal_mode = WAL";

void add(Weakness kind, const char* object, const char* repair, Diagnosis* diagnosis) noexcept {
  diagnosis->add(kind);
  diagnosis->object("%s", object);
  diagnosis->repair("%s", repair);
}

// https://sqlite.org/wal.html#walresetbug. Fixed in 3.51.3, and backported to two branches.
bool has_wal_reset_bug() noexcept {
  const int version = sqlite3_libversion_number();
  const auto is_backport = [&](int fixed) {
    return version >= fixed && version / 1000 == fixed / 1000;
  };
  return version < 3051003 && !is_backport(3044006) && !is_backport(3050007);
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
  } else if (has_wal_reset_bug()) {
    add(Weakness::wal_reset, object, "-- upgrade to SQLite 3.51.3 or later, or to 3.50.7 or 3.44.6",
        diagnosis);
  }
  if (std::strcmp(mode.name, "wal") == 0 && connection->wal_index.is_deleted(connection)) {
    diagnosis->add(Weakness::moved);
    diagnosis->object("file %s-shm", file_of_main(connection));
    diagnosis->repair("-- restart this process");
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
        "-- reopen the file without nolock=1, using a VFS that supports locking", diagnosis);
  }
  if (opened_as_immutable(connection)) {
    add(Weakness::immutable, "file", "-- reopen the file without immutable=1", diagnosis);
  }
}

void find_place(Connection* connection, const char* name, Diagnosis* diagnosis) noexcept {
  const char* network = network_of_file(name);
  if (network != nullptr) {
    diagnosis->add(Weakness::network);
    diagnosis->object("file %s", name);
    diagnosis->detail("%s", network);
    diagnosis->repair("-- move the file to a local disk of the machine that uses it");
  }
  const FileStatus status = status_of_file(name);
  if (status.links > 1) {
    diagnosis->add(Weakness::hard_links);
    diagnosis->object("file %s", name);
    diagnosis->detail("%lld", static_cast<long long>(status.links));
    diagnosis->repair(hints::hard_links, static_cast<long long>(status.inode));
  }
  int moved = 0;
  if (sqlite3_file_control(connection->db, "main", SQLITE_FCNTL_HAS_MOVED, &moved) == SQLITE_OK &&
      moved != 0) {
    diagnosis->add(Weakness::moved);
    diagnosis->object("file %s", name);
    diagnosis->repair("-- close this connection and open the correct file by its current name");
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

// Does somebody hold main's write lock and do nothing? SQLite has one writer a file, so a
// process that was frozen in a transaction holds up everybody until it ends. Its lock is
// looked at for up to a second; what it writes meanwhile shows in the times of the files,
// since the caller's snapshot does not move.

namespace {

constexpr int looks = 20;
constexpr int between_ms = 50;

// Where SQLite puts its locks: the files behind the name of the database, and in WAL mode
// the byte of the writer in the -shm file, else that of RESERVED in the database itself.
constexpr const char* changing[] = {"", "-wal", "-journal"};
constexpr uint64_t wal_writer_byte = 120;
constexpr uint64_t reserved_byte = 0x40000001;

struct Look {
  FileLock lock;
  FileStatus files[3];
};

FileStatus status_behind(const char* name, const char* suffix) noexcept {
  char* whole = sqlite3_mprintf("%s%s", name, suffix);
  const FileStatus status = whole == nullptr ? FileStatus() : status_of_file(whole);
  sqlite3_free(whole);
  return status;
}

Look look_at(const char* name) noexcept {
  Look look;
  for (int i = 0; i < 3; ++i) {
    look.files[i] = status_behind(name, changing[i]);
  }
  const FileStatus shared = status_behind(name, "-shm");
  if (shared.known) {
    look.lock = lock_of_file(shared, wal_writer_byte);
  }
  if (!look.lock.held) {
    look.lock = lock_of_file(look.files[0], reserved_byte);
  }
  return look;
}

bool is_stopped(int64_t pid) noexcept {
  const char state = state_of_process(pid);
  return state == 'T' || state == 't';
}

// Who commits in a rollback mode waits for readers, and so for this call: it is left alone,
// unless it is stopped and waits for nothing.
bool holds(const Look& look) noexcept {
  return look.lock.held && (!look.lock.of_pending || is_stopped(look.lock.pid));
}

bool is_unchanged(const Look& before, const Look& now) noexcept {
  bool same = before.lock.pid == now.lock.pid;
  for (int i = 0; i < 3; ++i) {
    const FileStatus& one = before.files[i];
    const FileStatus& other = now.files[i];
    same = same && one.known == other.known && one.size == other.size &&
           one.changed_s == other.changed_s && one.changed_ns == other.changed_ns;
  }
  return same;
}

void describe(int64_t pid, Diagnosis* diagnosis) noexcept {
  const long long number = pid;
  diagnosis->add(Weakness::writer_holds);
  if (pid < 0) {
    diagnosis->object("file");
    diagnosis->detail(
        "the holder is unknown because the lock belongs to an open file, not a process");
    diagnosis->repair("-- find the process with fuser and terminate it");
    return;
  }
  diagnosis->object("process %lld", number);
  const char state = state_of_process(pid);
  if (pid == own_process()) {
    diagnosis->detail("it is another connection of this process");
    diagnosis->repair("-- run COMMIT or ROLLBACK on that connection");
  } else if (is_stopped(pid)) {
    diagnosis->detail("the process is stopped, state %c", state);
    diagnosis->repair("-- terminate process %lld (kill -9 %lld) or resume it (kill -CONT %lld)",
                      number, number, number);
  } else if (state == 0) {
    diagnosis->detail("the process is not visible here and may be in another container");
    diagnosis->repair("-- terminate process %lld in its container", number);
  } else {
    diagnosis->detail("process state %c", state);
    diagnosis->repair("-- terminate process %lld (kill %lld)", number, number);
  }
}

}  // namespace

bool find_writer(Connection* connection, Diagnosis* diagnosis, Failure*) noexcept {
  const char* name = file_of_main(connection);
  if (name == nullptr || sqlite3_txn_state(connection->db, "main") == SQLITE_TXN_WRITE) {
    return true;
  }
  const Look first = look_at(name);
  if (!holds(first)) {
    return true;
  }
  for (int i = 0; i < looks; ++i) {
    sqlite3_sleep(between_ms);
    const Look now = look_at(name);
    if (!holds(now) || !is_unchanged(first, now)) {
      return true;
    }
  }
  describe(first.lock.pid, diagnosis);
  return true;
}

}  // namespace fence
