// The file by which the command of `fence run` shows its progress.
#ifndef FENCE_CLI_PROGRESS_FILE_H
#define FENCE_CLI_PROGRESS_FILE_H

#include <sys/stat.h>

#include <optional>
#include <string>
#include <tuple>

namespace fence::cli {

class ProgressFile {
 public:
  explicit ProgressFile(std::string path) : path_(std::move(path)) {}

  // Whether it was created, replaced or given another modification time since the last call. No
  // time is compared with a clock, since the file's may be another machine's, or be set back.
  bool has_changed();
  // Why a stall has come about, as far as the last call shows.
  std::string silence() const;

 private:
  using Version = std::tuple<ino_t, time_t, long>;

  std::string path_;
  std::optional<Version> seen_;
  int error_ = 0;
};

}  // namespace fence::cli

#endif
