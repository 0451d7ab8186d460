// All that the extension needs of the operating system. Each platform_*.cc is empty on the systems
// that it is not for.
#ifndef FENCE_SQLITE_EXT_PLATFORM_H
#define FENCE_SQLITE_EXT_PLATFORM_H

#include <cstdint>
#include <ctime>
#include <string_view>

// A static library must not export: Windows would export the name from the program it goes into.
#if !defined(_WIN32)
#define FENCE_EXPORT __attribute__((visibility("default")))
#elif defined(SQLITE_CORE)
#define FENCE_EXPORT
#else
#define FENCE_EXPORT __declspec(dllexport)
#endif

namespace fence {

// Advice that names a file or a command of the system.
namespace hints {
#if defined(__linux__)
inline constexpr const char* no_boot_id =
    "allow the process to read /proc/sys/kernel/random/boot_id";
inline constexpr const char* other_boot_id =
    "give all containers that share the file the same /proc/sys/kernel/random/boot_id, or wait "
    "until those locks expire";
inline constexpr const char* hard_links =
    "-- list the links with find / -xdev -inum %lld and remove all but one";
#elif defined(__APPLE__)
inline constexpr const char* no_boot_id =
    "allow the process to read the sysctl kern.bootsessionuuid";
inline constexpr const char* other_boot_id = "wait until those locks expire";
inline constexpr const char* hard_links =
    "-- list the links with find VOLUME -xdev -inum %lld and remove all but one";
#elif defined(_WIN32)
inline constexpr const char* no_boot_id = "allow the process to call NtQuerySystemInformation";
inline constexpr const char* other_boot_id = "wait until those locks expire";
inline constexpr const char* hard_links =
    "-- list the links with fsutil hardlink list and remove all but one";
#else
#error "Fence supports Linux, macOS and Windows"
#endif
}  // namespace hints

// The wall clock, for times that are stored and shown: milliseconds since 1970.
int64_t now_ms() noexcept;
bool utc_of(std::time_t seconds, std::tm* utc) noexcept;

// The clock by which leases are judged: milliseconds since the machine was started, which goes on
// while it sleeps and is never set.
int64_t boot_ms() noexcept;

// 32 hexadecimal digits, perhaps with hyphens: the same in every process until boot_ms() starts
// again, and others after that. Empty if the system does not say.
using BootText = char[64];
std::string_view read_boot_text(BootText& text) noexcept;

// For less than a second.
void sleep_ms(int64_t ms) noexcept;

// What the operating system says of a file. By its name only: a second descriptor of a
// database that is closed again takes all locks of the process off that file.
struct FileStatus {
  bool known = false;  // there is such a file
  unsigned device_major = 0;
  unsigned device_minor = 0;
  uint64_t inode = 0;
  uint64_t generation = 0;  // tells apart the files that have had this inode
  uint64_t links = 0;
  int64_t size = 0;
  int64_t changed_s = 0;  // when its content last changed
  int64_t changed_ns = 0;
  int64_t born_ns = 0;  // when it came into being; 0: the system does not say
};
FileStatus status_of_file(const char* name) noexcept;

// The kind of the file system on which it lies, where that is a network's or a program's;
// nullptr: it is neither, or nobody knows.
const char* network_of_file(const char* name) noexcept;

// The lock for writing that somebody has on a byte of a file. Only Linux tells: elsewhere none is
// ever found.
struct FileLock {
  bool held = false;
  bool of_pending = false;  // and on SQLite's pending byte: who commits, or waits for readers
  int64_t pid = 0;          // -1: the lock belongs to an open file, not to a process
};
FileLock lock_of_file(const FileStatus& file, uint64_t byte) noexcept;

// The inode of a database's -shm file, in one system call; 0: there is none, or this is not Linux.
uint64_t inode_of_shm(const char* database) noexcept;

// Has the process mapped a -shm file that was deleted since? Only Linux tells.
struct MappingFilter {
  const void* address = nullptr;  // lies in the mapping; nullptr: any
  uint64_t inode = 0;             // 0: any
};
bool maps_deleted_shm(const MappingFilter& filter) noexcept;

// How the kernel says that a process is: 'R', 'S', 'D', 'T', …; 0: it is not seen from here.
char state_of_process(int64_t pid) noexcept;

int64_t own_process() noexcept;

// One mutex for the whole library.
void lock_library() noexcept;
void unlock_library() noexcept;

// SQLite unloads a library whose entry point fails, and what it had registered by then would point
// nowhere.
void keep_library_loaded() noexcept;

}  // namespace fence

#endif
