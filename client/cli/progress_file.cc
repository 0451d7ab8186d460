#include "client/cli/progress_file.h"

#include <cerrno>
#include <cstring>
#include <utility>

namespace fence::cli {

bool ProgressFile::has_changed() {
  struct stat file {};
  if (stat(path_.c_str(), &file) != 0) {
    error_ = errno;
    seen_.reset();
    return false;
  }
  const Version version{file.st_ino, file.st_mtim.tv_sec, file.st_mtim.tv_nsec};
  return std::exchange(seen_, version) != version;
}

std::string ProgressFile::silence() const {
  return path_ + " did not change within --max-stall" +
         (seen_ ? "" : std::string(" (") + std::strerror(error_) + ")");
}

}  // namespace fence::cli
