// What a connection has found out about the few texts that it meets again and again: its
// namespaces, its writers. Behind a pooler they take turns, so the last one alone would not do.
#ifndef FENCE_CORE_RECENT_ANSWERS_H
#define FENCE_CORE_RECENT_ANSWERS_H

#include <cstring>
#include <string_view>

#include "core/base/writer.h"

namespace fence {

// longest: of the texts that are kept, in bytes.
template <typename Answer, size_t longest>
class RecentAnswers {
 public:
  // The answer about that text of which holds(answer) is true; nullptr: there is none. Good until
  // the next keep().
  template <typename Holds>
  const Answer* find(std::string_view text, Holds holds) const {
    for (size_t age = 1; age <= capacity && age <= count_; ++age) {
      const Kept& one = kept_[(count_ - age) % capacity];
      if (one.size <= longest && std::string_view(one.text, one.size) == text &&
          holds(one.answer)) {
        return &one.answer;
      }
    }
    return nullptr;
  }

  // In the place of the oldest. Of a text that is too long it is never found again.
  const Answer& keep(std::string_view text, const Answer& answer) {
    Kept& one = kept_[count_++ % capacity];
    one.size = text.size();
    if (!text.empty() && text.size() <= longest) {
      std::memcpy(one.text, text.data(), text.size());
    }
    one.answer = answer;
    return one.answer;
  }

 private:
  static constexpr size_t capacity = 16;
  struct Kept {
    size_t size;
    Answer answer;
    char text[longest];
  };
  size_t count_ = 0;  // ever kept
  Kept kept_[capacity] = {};
};

// The hashes of the writers that a connection has met lately: SHA-256 at each call would cost a
// tenth of an append and more. Their texts stay in the memory of the connection that sent them.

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
