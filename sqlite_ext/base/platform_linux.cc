#ifdef __linux__

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/sysmacros.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <cinttypes>
#include <climits>
#include <cstdio>
#include <cstring>

#include "core/base/boot_id.h"
#include "core/base/text_sink.h"
#include "sqlite_ext/base/platform.h"

namespace fence {

namespace {

constexpr uint64_t pending_byte = 0x40000000;  // of every database file

// The kernel's numbers (linux/magic.h, and those of systems outside of it).
constexpr struct {
  uint32_t magic;
  const char* kind;
} networks[] = {
    {0x00006969, "NFS"},   {0x0000517b, "SMB"},    {0xff534d42, "CIFS"}, {0xfe534d42, "SMB2"},
    {0x01021997, "9P"},    {0x00c36400, "Ceph"},   {0x5346414f, "AFS"},  {0x6b414653, "AFS"},
    {0x47504653, "GPFS"},  {0x0bd00bd0, "Lustre"}, {0x65735546, "FUSE"}, {0x73757245, "Coda"},
    {0x7461636f, "OCFS2"}, {0x01161970, "GFS2"},
};

// The lines of a file of /proc.
class ProcLines {
 public:
  explicit ProcLines(const char* name) noexcept : file_(open(name, O_RDONLY | O_CLOEXEC)) {}
  ~ProcLines() {
    if (file_ >= 0) {
      close(file_);
    }
  }
  ProcLines(const ProcLines&) = delete;
  ProcLines& operator=(const ProcLines&) = delete;

  // The next line without its end, cut where it is longer than any that is looked for.
  bool next(char* line, size_t capacity) noexcept {
    size_t size = 0;
    char one = 0;
    bool any = false;
    while (get(&one)) {
      any = true;
      if (one == '\n') {
        break;
      }
      if (size + 1 < capacity) {
        line[size++] = one;
      }
    }
    line[size] = '\0';
    return any;
  }

 private:
  bool get(char* one) noexcept {
    if (at_ == end_) {
      const ssize_t got = file_ < 0 ? 0 : read(file_, buffer_, sizeof buffer_);
      if (got <= 0) {
        return false;
      }
      at_ = 0;
      end_ = static_cast<size_t>(got);
    }
    *one = buffer_[at_++];
    return true;
  }

  int file_;
  char buffer_[4096];
  size_t at_ = 0;
  size_t end_ = 0;
};

struct LockLine {
  bool writes = false;
  int64_t pid = 0;
  unsigned device_major = 0;
  unsigned device_minor = 0;
  uint64_t inode = 0;
  uint64_t first = 0;
  uint64_t last = 0;
};

// "1: POSIX  ADVISORY  WRITE 4711 fe:00:10995221 120 120"; the last number may be EOF. One
// that only waits has "->" behind its number.
bool read_lock_line(const char* line, LockLine* lock) noexcept {
  char kind[16];
  char access[16];
  char last[24];
  if (std::strstr(line, "->") != nullptr ||
      std::sscanf(line, "%*s %15s %*s %15s %" SCNd64 " %x:%x:%" SCNu64 " %" SCNu64 " %23s", kind,
                  access, &lock->pid, &lock->device_major, &lock->device_minor, &lock->inode,
                  &lock->first, last) != 8) {
    return false;
  }
  lock->last = UINT64_MAX;
  static_cast<void>(std::sscanf(last, "%" SCNu64, &lock->last));
  lock->writes = std::strcmp(access, "WRITE") == 0;
  return std::strcmp(kind, "POSIX") == 0 || std::strcmp(kind, "OFDLCK") == 0;
}

// The birth time is a part of the file's identity. A build that did without it would take the file
// of every other build for a copy, and start its leases again. So this depends on no C library:
// glibc before 2.28 and musl before 1.2.5 have no statx().
#if defined(SYS_statx)
constexpr long statx_call = SYS_statx;
#elif defined(__x86_64__)
constexpr long statx_call = 332;
#elif defined(__aarch64__)
constexpr long statx_call = 291;
#else
#error "Fence needs the headers of Linux 4.11 or later on this architecture"
#endif

// The kernel's struct statx, which is the same on every architecture.
struct KernelStatx {
  uint32_t mask;
  unsigned char before[76];
  int64_t born_s;
  uint32_t born_ns;
  unsigned char after[164];
};
static_assert(sizeof(KernelStatx) == 256);

int64_t birth_of_file(const char* name) noexcept {
  constexpr unsigned birth_time = 0x800;  // STATX_BTIME
  KernelStatx found{};
  if (syscall(statx_call, AT_FDCWD, name, 0, birth_time, &found) != 0 ||
      (found.mask & birth_time) == 0) {
    return 0;
  }
  return found.born_s * 1000000000 + found.born_ns;
}

}  // namespace

std::string_view read_boot_text(BootText& text) noexcept {
  ssize_t size = 0;
  const int file = open(boot_file, O_RDONLY | O_CLOEXEC);
  if (file >= 0) {
    size = read(file, text, sizeof text);
    close(file);
  }
  return {text, size < 0 ? 0 : static_cast<size_t>(size)};
}

FileStatus status_of_file(const char* name) noexcept {
  FileStatus status;
  struct stat found {};
  if (stat(name, &found) != 0) {
    return status;
  }
  status.known = true;
  status.device_major = major(found.st_dev);
  status.device_minor = minor(found.st_dev);
  status.inode = found.st_ino;
  status.links = found.st_nlink;
  status.size = found.st_size;
  status.changed_s = found.st_mtim.tv_sec;
  status.changed_ns = found.st_mtim.tv_nsec;
  status.born_ns = birth_of_file(name);
  status.generation = static_cast<uint64_t>(status.born_ns);
  return status;
}

const char* network_of_file(const char* name) noexcept {
  struct statfs found {};
  if (statfs(name, &found) != 0) {
    return nullptr;
  }
  for (const auto& network : networks) {
    if (network.magic == static_cast<uint32_t>(found.f_type)) {
      return network.kind;
    }
  }
  return nullptr;
}

FileLock lock_of_file(const FileStatus& file, uint64_t byte) noexcept {
  FileLock found;
  ProcLines lines("/proc/locks");
  char text[256];
  while (lines.next(text, sizeof text)) {
    LockLine lock;
    if (!read_lock_line(text, &lock) || !lock.writes || lock.inode != file.inode ||
        lock.device_major != file.device_major || lock.device_minor != file.device_minor) {
      continue;
    }
    if (lock.first <= byte && byte <= lock.last) {
      found.held = true;
      found.pid = lock.pid;
    }
    found.of_pending |= lock.first <= pending_byte && pending_byte <= lock.last;
  }
  return found;
}

uint64_t inode_of_shm(const char* database) noexcept {
  char name[PATH_MAX];
  TextSink sink(name, sizeof name);
  sink.put(database);
  sink.put("-shm");
  struct stat found {};
  return sink.whole() && stat(name, &found) == 0 ? found.st_ino : 0;
}

// "7f3a1c000000-7f3a1c008000 rw-s 00000000 fe:00 10995221    /srv/app.db-shm (deleted)"
bool maps_deleted_shm(const MappingFilter& filter) noexcept {
  const auto address = reinterpret_cast<uintptr_t>(filter.address);
  ProcLines lines("/proc/self/maps");
  char text[PATH_MAX];
  while (lines.next(text, sizeof text)) {
    uintptr_t begin = 0;
    uintptr_t end = 0;
    uint64_t inode = 0;
    if (std::string_view(text).ends_with("-shm (deleted)") &&
        std::sscanf(text, "%" SCNxPTR "-%" SCNxPTR " %*s %*s %*s %" SCNu64, &begin, &end, &inode) ==
            3 &&
        (address == 0 || (begin <= address && address < end)) &&
        (filter.inode == 0 || filter.inode == inode)) {
      return true;
    }
  }
  return false;
}

char state_of_process(int64_t pid) noexcept {
  char name[40];
  std::snprintf(name, sizeof name, "/proc/%" PRId64 "/stat", pid);
  ProcLines lines(name);
  char text[256];
  // "4711 (name, which may hold anything) S …"
  char state = 0;
  if (lines.next(text, sizeof text)) {
    const char* end = std::strrchr(text, ')');
    state = end != nullptr && end[1] == ' ' ? end[2] : '\0';
  }
  return state;
}

// The linker has seen to it (-z nodelete).
void keep_library_loaded() noexcept {}

}  // namespace fence

#endif
