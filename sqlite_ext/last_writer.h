// The writer of a connection's last append: a process has one, and its SHA-256 is a tenth of an
// append.
#ifndef FENCE_SQLITE_EXT_LAST_WRITER_H
#define FENCE_SQLITE_EXT_LAST_WRITER_H

#include "core/writer.h"
#include "sqlite_ext/bytes.h"

namespace fence {

class LastWriter {
 public:
  // As parse_writer.
  bool parse(std::string_view text, WriterHash* hash) noexcept {
    if (size_ > 0 && text == std::string_view(text_, size_)) {
      *hash = hash_;
      return true;
    }
    if (!parse_writer(text, hash)) {
      return false;
    }
    size_ = text.size() <= sizeof text_ ? copy_bytes(text, text_).size() : 0;
    hash_ = *hash;
    return true;
  }

 private:
  char text_[48];
  size_t size_ = 0;
  WriterHash hash_{};
};

}  // namespace fence

#endif
