// What a connection has found out about the few texts that it meets again and again: its
// namespaces, its writers. Behind a pooler they take turns, so the last one alone would not do.
#ifndef FENCE_CORE_RECENT_ANSWERS_H
#define FENCE_CORE_RECENT_ANSWERS_H

#include <cstring>
#include <string_view>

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

}  // namespace fence

#endif
