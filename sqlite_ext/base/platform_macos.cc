#ifdef __APPLE__

#include <dlfcn.h>
#include <sys/mount.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/sysctl.h>

#include <cstring>

#include "sqlite_ext/base/platform.h"

namespace fence {

// Not kern.boottime, which moves when the wall clock is set.
std::string_view read_boot_text(BootText& text) noexcept {
  size_t size = sizeof text;
  if (sysctlbyname("kern.bootsessionuuid", text, &size, nullptr, 0) != 0) {
    return {};
  }
  return {text, size};
}

// APFS does not reuse inodes, and programs can set a birth time: it is no part of the identity.
FileStatus status_of_file(const char* name) noexcept {
  FileStatus status;
  struct stat found {};
  if (stat(name, &found) != 0) {
    return status;
  }
  status.known = true;
  status.device_minor = static_cast<unsigned>(found.st_dev);
  status.inode = found.st_ino;
  status.links = found.st_nlink;
  status.size = found.st_size;
  status.changed_s = found.st_mtimespec.tv_sec;
  status.changed_ns = found.st_mtimespec.tv_nsec;
  if (found.st_birthtimespec.tv_sec > 0) {
    status.born_ns = found.st_birthtimespec.tv_sec * 1000000000 + found.st_birthtimespec.tv_nsec;
  }
  return status;
}

const char* network_of_file(const char* name) noexcept {
  struct statfs found {};
  if (statfs(name, &found) != 0) {
    return nullptr;
  }
  if (std::strstr(found.f_fstypename, "fuse") != nullptr) {
    return "FUSE";
  }
  return (found.f_flags & MNT_LOCAL) == 0 ? "network share" : nullptr;
}

// F_GETLK would tell, but needs a second descriptor.
FileLock lock_of_file(const FileStatus&, uint64_t) noexcept { return {}; }
char state_of_process(int64_t) noexcept { return 0; }

// macOS has no /proc/self/maps, so a deleted WAL goes unnoticed.
uint64_t inode_of_shm(const char*) noexcept { return 0; }
bool maps_deleted_shm(const MappingFilter&) noexcept { return false; }

void keep_library_loaded() noexcept {
  Dl_info library{};
  if (dladdr(reinterpret_cast<void*>(&keep_library_loaded), &library) != 0) {
    dlopen(library.dli_fname, RTLD_NOW | RTLD_NOLOAD | RTLD_NODELETE);
  }
}

}  // namespace fence

#endif
