// The hashes of the writers that a connection has met lately: SHA-256 at each call would cost a
// tenth of an append and more. Their texts stay in the memory of the connection that sent them.
#ifndef FENCE_CORE_RECENT_WRITERS_H
#define FENCE_CORE_RECENT_WRITERS_H

#include "core/base/recent_answers.h"
#include "core/base/writer.h"

namespace fence {

class RecentWriters {
 public:
  // As parse_writer.
  bool parse(std::string_view text, WriterHash* hash) noexcept {
    const WriterHash* known = hashes_.find(text, [](const WriterHash&) { return true; });
    if (known != nullptr) {
      *hash = *known;
      return true;
    }
    if (!parse_writer(text, hash)) {
      return false;
    }
    hashes_.keep(text, *hash);
    return true;
  }

 private:
  static constexpr size_t longest = 41;  // of the spellings that parse_writer takes
  RecentAnswers<WriterHash, longest> hashes_;
};

}  // namespace fence

#endif
