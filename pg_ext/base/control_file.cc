#include "pg_ext/base/control_file.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include "core/base/layer.h"
#include "core/state/term.h"
#include "pg_ext/base/server.h"

extern "C" {
#include "access/xlog_internal.h"
}

namespace fence {

namespace {

struct ControlFile {
  int64_t server = unknown_server;
  char mark[MAXINT8LEN + 1] = "0";
  char earlier_mark[64] = "0";
};

// These keep a file's birth time with the file. Overlay, network and FUSE file systems may report
// another after a remount, which must not look like a copy.
bool keeps_birth_times(uint32_t file_system) {
  constexpr uint32_t zfs = 0x2fc12fc1;
  return file_system == EXT4_SUPER_MAGIC || file_system == XFS_SUPER_MAGIC ||
         file_system == BTRFS_SUPER_MAGIC || file_system == F2FS_SUPER_MAGIC ||
         file_system == TMPFS_MAGIC || file_system == zfs;
}

// The server only ever rewrites its control file in place, and no copy can set a birth time. The
// inode number would add nothing, and shrinking a file system changes it.
ControlFile read_control_file() {
  ControlFile found;
  struct statfs volume;
  struct statx file;
  if (statfs(XLOG_CONTROL_FILE, &volume) != 0 ||
      statx(AT_FDCWD, XLOG_CONTROL_FILE, 0, STATX_INO | STATX_BTIME, &file) != 0) {
    if (errno == EPERM || errno == ENOSYS) {
      return found;  // a sandbox without statx
    }
    ereport(ERROR, (errcode_for_file_access(),
                    errmsg("could not stat file \"%s\": %m", XLOG_CONTROL_FILE)));
  }
  if (keeps_birth_times(static_cast<uint32_t>(volume.f_type)) &&
      (file.stx_mask & STATX_BTIME) != 0 && layer(Layer::copy_check)) {
    found.server = file.stx_btime.tv_sec * 1'000'000'000 + file.stx_btime.tv_nsec;
  }
  pg_lltoa(found.server, found.mark);
  snprintf(found.earlier_mark, sizeof found.earlier_mark, "%llu %lld.%09u",
           static_cast<unsigned long long>(file.stx_ino),
           static_cast<long long>(file.stx_btime.tv_sec), file.stx_btime.tv_nsec);
  return found;
}

const ControlFile& control_file() {
  static const ControlFile known = read_control_file();
  return known;
}

}  // namespace

int64_t this_server() { return control_file().server; }

std::string_view server_mark() { return control_file().mark; }

std::string_view earlier_server_mark() { return control_file().earlier_mark; }

}  // namespace fence
