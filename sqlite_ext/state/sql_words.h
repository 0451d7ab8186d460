// The words and punctuation of a statement that SQLite has accepted, without its comments.
#ifndef FENCE_SQLITE_EXT_SQL_WORDS_H
#define FENCE_SQLITE_EXT_SQL_WORDS_H

#include <cstring>

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/state/schema_rows.h"

namespace fence {

class SqlWords {
 public:
  explicit SqlWords(const char* sql) : rest_(sql) {}

  // Advances to the next word. It is false at the end.
  bool next() {
    const char* end_of_last = rest_;
    skip_blanks();
    const char* begin = rest_;
    spaced_ = begin != end_of_last;
    if (const char quote = closing_quote(*begin)) {
      do {
        rest_ = behind(std::strchr(rest_ + 1, quote), 1);
      } while (*rest_ == quote && quote != ']');
    } else if (*begin == ':' || *begin == '@' || *begin == '#' || *begin == '$') {
      skip_parameter();
    } else if (is_letter(*begin)) {
      while (is_letter(*rest_)) {
        ++rest_;
      }
    } else if (*begin != '\0') {
      ++rest_;
    }
    word_ = {begin, static_cast<size_t>(rest_ - begin)};
    return !word_.empty();
  }

  // A word in quotes is no keyword.
  bool is(std::string_view keyword) const { return same_name(word_, keyword); }
  bool precedes(std::string_view keyword) const {
    SqlWords ahead = *this;
    return ahead.next() && ahead.is(keyword);
  }

  // Advances to the name of the table that follows, past that of its schema.
  bool next_table() { return next() && (!precedes(".") || (next() && next())); }

  // Returns the word without its quotes. It is empty if memory has run out.
  std::string_view name(Arena* arena) const {
    const char quote = word_.empty() ? '\0' : closing_quote(word_[0]);
    const size_t margin = quote == '\0' ? 0 : 1;
    char* name = arena->make<char>(word_.size() + 1);
    size_t size = 0;
    for (size_t i = margin; name != nullptr && i + margin < word_.size(); ++i) {
      name[size++] = word_[i];
      i += word_[i] == quote ? 1 : 0;
    }
    return {name, size};
  }

  // Whether two statements differ only in comments and in the kind and amount of white space, as
  // after a dump was saved with CRLF. It matters whether there is any, because x'00' is not
  // x '00'. Both texts must be followed by a NUL.
  static bool same(std::string_view left, std::string_view right) {
    if (left == right || left.empty() || right.empty()) {
      return left == right;
    }
    SqlWords one(left.data());
    SqlWords other(right.data());
    while (one.next()) {
      if (!other.next() || one.word_ != other.word_ || one.spaced_ != other.spaced_) {
        return false;
      }
    }
    return !other.next();
  }

 private:
  static char closing_quote(char c) {
    if (c == '[') {
      return ']';
    }
    return c == '"' || c == '\'' || c == '`' ? c : '\0';
  }
  static bool is_letter(char c) {
    return (c & 0x80) != 0 || (c >= '0' && c <= '9') || (c >= 'A' && c <= 'Z') ||
           (c >= 'a' && c <= 'z') || c == '_' || c == '$';
  }

  const char* behind(const char* found, size_t size) const {
    return found == nullptr ? rest_ + std::strlen(rest_) : found + size;
  }

  // A parameter's name may be a keyword, and may end in any text in parentheses.
  void skip_parameter() {
    do {
      ++rest_;
    } while (is_letter(*rest_) || *rest_ == ':');
    if (*rest_ == '(') {
      rest_ = behind(std::strchr(rest_, ')'), 1);
    }
  }

  void skip_blanks() {
    constexpr char byte_order_mark[] = "\xef\xbb\xbf";
    for (;;) {
      rest_ += std::strspn(rest_, " \t\n\v\f\r");
      if (std::strncmp(rest_, "--", 2) == 0) {
        rest_ = behind(std::strchr(rest_, '\n'), 1);
      } else if (std::strncmp(rest_, "/*", 2) == 0) {
        rest_ = behind(std::strstr(rest_ + 2, "*/"), 2);
      } else if (std::strncmp(rest_, byte_order_mark, 3) == 0) {
        rest_ += 3;
      } else {
        return;
      }
    }
  }

  const char* rest_;
  std::string_view word_;
  bool spaced_ = false;
};

}  // namespace fence

#endif
