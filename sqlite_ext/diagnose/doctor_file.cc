// What fence_doctor finds of main's file: how it is written, where it lies, and who holds it. A
// database in memory has no such weakness: nobody else can open it, and it ends with its process.
#include "sqlite_ext/base/platform.h"
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/engine/walk.h"

namespace fence {

namespace {

// Returns the name of main's file, or null if it has none.
const char* file_of_main(const Call& call) {
  const char* name = sqlite3_db_filename(call.db(), "main");
  return name == nullptr || *name == '\0' ? nullptr : name;
}

// See https://sqlite.org/wal.html#walresetbug. It was fixed in 3.51.3, and in two older branches.
bool has_wal_reset_bug() {
  const int version = sqlite3_libversion_number();
  const auto is_backport = [&](int fixed) {
    return version >= fixed && version / 1000 == fixed / 1000;
  };
  return version < 3051003 && !is_backport(3044006) && !is_backport(3050007);
}

void find_journal(Doctor& doctor, const char* name) {
  constexpr const char* object = "pragma journal_mode";
  constexpr const char* make_wal = "PRAGMA main.journal_mode = WAL";
  const JournalMode mode = read_journal_mode(doctor);
  if (!mode.is("wal")) {
    const Weakness kind = mode.is("off")      ? Weakness::journal_off
                          : mode.is("memory") ? Weakness::journal_memory
                                              : Weakness::journal_rollback;
    return doctor.report(kind, {.object = object, .detail = mode.name, .repair = make_wal});
  }
  if (has_wal_reset_bug()) {
    doctor.report(Weakness::wal_reset,
                  {.object = object,
                   .repair = "-- upgrade to SQLite 3.51.3 or later, or to 3.50.7 or 3.44.6"});
  }
  if (doctor.ok() && doctor.connection()->wal_index.is_deleted(doctor.connection())) {
    doctor.report(Weakness::moved, {.object = doctor.format("file %s-shm", name),
                                    .repair = "-- restart this process"});
  }
}

void find_durability(Doctor& doctor) {
  if (const int64_t level = read_number(doctor, "PRAGMA main.synchronous"); level < 2) {
    doctor.report(level == 0 ? Weakness::synchronous_off : Weakness::synchronous_normal,
                  {.object = "pragma synchronous", .repair = "PRAGMA main.synchronous = FULL"});
  }
}

void find_locking(Doctor& doctor) {
  if (opened_as_immutable(doctor.connection())) {
    return;  // SQLite takes no lock then, but calls that exclusive.
  }
  Walk mode;
  mode.start(doctor, "PRAGMA main.locking_mode");
  if (mode.at_row() && sqlite3_stricmp(mode.text(0).data(), "exclusive") == 0) {
    // The lock goes with the next read.
    doctor.report(
        Weakness::exclusive_locking,
        {.object = "pragma locking_mode",
         .repair = "PRAGMA main.locking_mode = NORMAL; SELECT count(*) FROM main.sqlite_schema"});
  }
}

void find_opening(Doctor& doctor) {
  if (opened_without_locks(doctor.connection())) {
    doctor.report(
        Weakness::no_locks,
        {.object = "file",
         .repair = "-- reopen the file without nolock=1, using a VFS that supports locking"});
  }
  if (opened_as_immutable(doctor.connection())) {
    doctor.report(Weakness::immutable,
                  {.object = "file", .repair = "-- reopen the file without immutable=1"});
  }
}

void find_place(Doctor& doctor, const char* name) {
  const char* object = doctor.format("file %s", name);
  if (const char* network = network_of_file(name); network != nullptr) {
    doctor.report(Weakness::network,
                  {.object = object,
                   .detail = network,
                   .repair = "-- move the file to a local disk of the machine that uses it"});
  }
  if (const FileStatus status = status_of_file(name); status.links > 1) {
    doctor.report(Weakness::hard_links, {.object = object,
                                         .detail = doctor.format("%lld", status.links),
                                         .repair = doctor.format(hints::hard_links, status.inode)});
  }
  int moved = 0;
  if (sqlite3_file_control(doctor.db(), "main", SQLITE_FCNTL_HAS_MOVED, &moved) == SQLITE_OK &&
      moved != 0) {
    doctor.report(
        Weakness::moved,
        {.object = object,
         .repair = "-- close this connection and open the correct file by its current name"});
  }
}

}  // namespace

void find_file_faults(Doctor& doctor) {
  if (const char* name = file_of_main(doctor); name != nullptr) {
    find_opening(doctor);
    find_place(doctor, name);
    find_journal(doctor, name);
    find_durability(doctor);
    find_locking(doctor);
  }
}

// Does somebody hold main's write lock and do nothing? A file has one writer, so a process that was
// frozen in a transaction holds up everybody until it ends. Its lock is watched for up to a second.
// The caller's snapshot does not move, so what it writes meanwhile shows in the files' times.

namespace {

constexpr int looks = 20;
constexpr int between_ms = 50;

// A writer changes the files that have these endings behind the name of the database.
constexpr const char* changing[] = {"", "-wal", "-journal"};
// It locks this byte of the -shm file in WAL mode, and otherwise that of RESERVED in the database.
constexpr uint64_t wal_writer_byte = 120;
constexpr uint64_t reserved_byte = 0x40000001;

struct Look {
  FileLock lock;
  FileStatus files[3];
};

FileStatus status_behind(Call& call, const char* name, const char* suffix) {
  char* whole = sqlite3_mprintf("%s%s", name, suffix);
  call.require_memory(whole != nullptr);
  const FileStatus status = whole == nullptr ? FileStatus() : status_of_file(whole);
  sqlite3_free(whole);
  return status;
}

Look look_at(Call& call, const char* name) {
  Look look;
  for (int i = 0; i < 3; ++i) {
    look.files[i] = status_behind(call, name, changing[i]);
  }
  const FileStatus shared = status_behind(call, name, "-shm");
  if (shared.known) {
    look.lock = lock_of_file(shared, wal_writer_byte);
  }
  if (!look.lock.held) {
    look.lock = lock_of_file(look.files[0], reserved_byte);
  }
  return look;
}

bool is_stopped(int64_t pid) {
  const char state = state_of_process(pid);
  return state == 'T' || state == 't';
}

// A process that commits in a rollback mode waits for readers, and so for this call. It is left
// alone, unless it is stopped and waits for nothing.
bool holds(const Look& look) {
  return look.lock.held && (!look.lock.of_pending || is_stopped(look.lock.pid));
}

bool is_unchanged(const Look& before, const Look& now) {
  bool same = before.lock.pid == now.lock.pid;
  for (int i = 0; i < 3; ++i) {
    const FileStatus& one = before.files[i];
    const FileStatus& other = now.files[i];
    same = same && one.known == other.known && one.size == other.size &&
           one.changed_s == other.changed_s && one.changed_ns == other.changed_ns;
  }
  return same;
}

Doctor::Texts describe_holder(Doctor& doctor, int64_t pid) {
  if (pid < 0) {
    return {
        .object = "file",
        .detail = "the holder is unknown because the lock belongs to an open file, not a process",
        .repair = "-- find the process with fuser and terminate it"};
  }
  const char* object = doctor.format("process %lld", pid);
  const char state = state_of_process(pid);
  if (pid == own_process()) {
    return {.object = object,
            .detail = "it is another connection of this process",
            .repair = "-- run COMMIT or ROLLBACK on that connection"};
  }
  if (is_stopped(pid)) {
    return {.object = object,
            .detail = doctor.format("the process is stopped, state %c", state),
            .repair = doctor.format(
                "-- terminate process %lld (kill -9 %lld) or resume it (kill -CONT %lld)", pid, pid,
                pid)};
  }
  if (state == 0) {
    return {.object = object,
            .detail = "the process is not visible here and may be in another container",
            .repair = doctor.format("-- terminate process %lld in its container", pid)};
  }
  return {.object = object,
          .detail = doctor.format("process state %c", state),
          .repair = doctor.format("-- terminate process %lld (kill %lld)", pid, pid)};
}

}  // namespace

void find_writer(Doctor& doctor) {
  const char* name = file_of_main(doctor);
  if (name == nullptr || sqlite3_txn_state(doctor.db(), "main") == SQLITE_TXN_WRITE) {
    return;
  }
  const Look first = look_at(doctor, name);
  bool is_idle = holds(first);
  for (int i = 0; i < looks && is_idle && doctor.ok(); ++i) {
    sqlite3_sleep(between_ms);
    const Look now = look_at(doctor, name);
    is_idle = holds(now) && is_unchanged(first, now);
  }
  if (is_idle) {
    doctor.report(Weakness::writer_holds, describe_holder(doctor, first.lock.pid));
  }
}

}  // namespace fence
