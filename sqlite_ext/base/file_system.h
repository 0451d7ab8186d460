// What the operating system says of a file. By its name only: a second descriptor of a
// database that is closed again takes all locks of the process off that file.
#ifndef FENCE_SQLITE_EXT_FILE_SYSTEM_H
#define FENCE_SQLITE_EXT_FILE_SYSTEM_H

#include <cstdint>

namespace fence {

struct FileStatus {
  bool known = false;  // there is such a file
  unsigned device_major = 0;
  unsigned device_minor = 0;
  uint64_t inode = 0;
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

// The lock for writing that somebody has on a byte of a file.
struct FileLock {
  bool held = false;
  bool of_pending = false;  // and on SQLite's pending byte: who commits, or waits for readers
  int64_t pid = 0;          // -1: the lock belongs to an open file, not to a process
};
FileLock lock_of_file(const FileStatus& file, uint64_t byte) noexcept;

// How the kernel says that a process is: 'R', 'S', 'D', 'T', …; 0: it is not seen from here.
char state_of_process(int64_t pid) noexcept;

int64_t own_process() noexcept;

}  // namespace fence

#endif
