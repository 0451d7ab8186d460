// For LD_PRELOAD. Once a file "refuse" or "renumber" is in the server's data directory, statx fails
// as in a sandbox, or reports another inode number as after a remount.
#define _GNU_SOURCE
#include <errno.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

int statx(int folder, const char* path, int flags, unsigned mask, struct statx* found) {
  if (access("refuse", F_OK) == 0) {
    errno = EPERM;
    return -1;
  }
  const int result = (int)syscall(SYS_statx, folder, path, flags, mask, found);
  found->stx_ino += access("renumber", F_OK) == 0;
  return result;
}
