// Keeps the rows of a long listing in a temporary file. Printing them as they arrive would leave
// the columns unaligned, and would hold the statement open for as long as a pager waits.
#ifndef FENCE_CLI_SPOOL_H
#define FENCE_CLI_SPOOL_H

#include <algorithm>
#include <cstdio>
#include <functional>
#include <memory>

#include "fence/database.h"

namespace fence::cli {

class Spool {
 public:
  // As read_primary, but returns only the first rows and keeps the others. Without a writable
  // temporary directory it returns them all.
  Result read(const Database& database, const std::string& sql, const Values& values);

  size_t size() const noexcept { return size_; }
  void keep(size_t most) noexcept { size_ = std::min(size_, most); }
  void each(const std::function<void(const Values&)>& visit) const;

 private:
  void add(const Values& row);

  std::shared_ptr<FILE> file_;
  size_t size_ = 0;
  size_t columns_ = 0;
};

}  // namespace fence::cli

#endif
