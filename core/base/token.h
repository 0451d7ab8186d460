// Fencing tokens of record locks: ordered, never repeated and never falling for a key (spec 1).
#ifndef FENCE_CORE_TOKEN_H
#define FENCE_CORE_TOKEN_H

#include <cstdint>
#include <string_view>

namespace fence {

// All parts are 0..2^63-1, compared from the first to the last.
struct Token {
  int64_t epoch = 0;        // of the membership under which it was granted
  int64_t incarnation = 0;  // of the home that granted it: rises with each of its lives
  int64_t counter = 0;      // rises with each grant and renewal of that life
};

// Below 0, 0 or above it, as left comes before, with or after right.
int compare(const Token& left, const Token& right) noexcept;

inline bool operator==(const Token& left, const Token& right) noexcept {
  return compare(left, right) == 0;
}
inline bool operator<(const Token& left, const Token& right) noexcept {
  return compare(left, right) < 0;
}

// Three numbers of 16 lower-case hex digits joined by hyphens, and a NUL: in this form the order
// of texts is that of tokens.
struct TokenText {
  char text[51];

  std::string_view view() const noexcept { return {text, sizeof text - 1}; }
};

TokenText spell_token(const Token& token) noexcept;

// Reads exactly that form. False, *token untouched, for anything else.
bool parse_token(std::string_view text, Token* token) noexcept;

}  // namespace fence

#endif
