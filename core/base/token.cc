#include "core/base/token.h"

namespace fence {

namespace {

constexpr int digits = 16;
constexpr char digit_letters[] = "0123456789abcdef";

void spell_number(int64_t number, char* out) noexcept {
  auto rest = static_cast<uint64_t>(number);
  for (int i = digits - 1; i >= 0; --i, rest >>= 4) {
    out[i] = digit_letters[rest & 0xf];
  }
}

// False where it is none, or above 2^63-1.
bool parse_number(std::string_view text, int64_t* number) noexcept {
  uint64_t value = 0;
  for (const char c : text) {
    const char* found = c == '\0' ? nullptr : __builtin_strchr(digit_letters, c);
    if (found == nullptr) {
      return false;
    }
    value = value << 4 | static_cast<uint64_t>(found - digit_letters);
  }
  *number = static_cast<int64_t>(value);
  return value <= INT64_MAX;
}

int compare(int64_t left, int64_t right) noexcept { return (left > right) - (left < right); }

}  // namespace

int compare(const Token& left, const Token& right) noexcept {
  const int by_epoch = compare(left.epoch, right.epoch);
  if (by_epoch != 0) {
    return by_epoch;
  }
  const int by_incarnation = compare(left.incarnation, right.incarnation);
  return by_incarnation != 0 ? by_incarnation : compare(left.counter, right.counter);
}

TokenText spell_token(const Token& token) noexcept {
  TokenText spelled;
  spell_number(token.epoch, spelled.text);
  spell_number(token.incarnation, spelled.text + digits + 1);
  spell_number(token.counter, spelled.text + 2 * (digits + 1));
  spelled.text[digits] = '-';
  spelled.text[2 * digits + 1] = '-';
  spelled.text[sizeof spelled.text - 1] = '\0';
  return spelled;
}

bool parse_token(std::string_view text, Token* token) noexcept {
  if (text.size() != sizeof(TokenText::text) - 1 || text[digits] != '-' ||
      text[2 * digits + 1] != '-') {
    return false;
  }
  Token parsed;
  const bool sound = parse_number({text.data(), digits}, &parsed.epoch) &&
                     parse_number({text.data() + digits + 1, digits}, &parsed.incarnation) &&
                     parse_number({text.data() + 2 * (digits + 1), digits}, &parsed.counter);
  if (sound) {
    *token = parsed;
  }
  return sound;
}

}  // namespace fence
