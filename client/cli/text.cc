#include "client/cli/text.h"

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdlib>
#include <ctime>
#include <cwchar>
#include <cwctype>

namespace fence::cli {

namespace {

constexpr auto is_plain = [](char byte) { return byte >= ' ' && byte <= '~'; };

// Copies the text, with escape(letter, its bytes) for each character that is not shown. The letter
// is 0 for a byte that is not UTF-8.
template <typename Escape>
std::string escaped(const std::string& bytes, Escape escape) {
  std::string text;
  text.reserve(bytes.size());
  for (auto at = bytes.begin();;) {
    const auto plain_end = std::find_if_not(at, bytes.end(), is_plain);
    text.append(at, plain_end);
    at = plain_end;
    if (at == bytes.end()) {
      return text;
    }
    std::mbstate_t state{};
    wchar_t letter = 0;
    const size_t left = bytes.end() - at;
    const size_t decoded = std::mbrtowc(&letter, &*at, left, &state);
    const std::string character(&*at, decoded == 0 || decoded > left ? 1 : decoded);
    // iswprint accepts the marks and controls that reorder a line.
    const bool reorders = letter == 0x61c || letter == 0x200e || letter == 0x200f ||
                          (letter >= 0x202a && letter <= 0x202e) ||
                          (letter >= 0x2066 && letter <= 0x2069);
    text += std::iswprint(letter) != 0 && !reorders ? character : escape(letter, character);
    at += static_cast<ptrdiff_t>(character.size());
  }
}

// How many letters must be added, removed, replaced or swapped with their neighbour.
size_t edit_distance(const std::string& from, const std::string& to) {
  std::vector<std::vector<size_t>> edits(from.size() + 1, std::vector<size_t>(to.size() + 1));
  for (size_t i = 0; i <= from.size(); ++i) {
    for (size_t j = 0; j <= to.size(); ++j) {
      if (i == 0 || j == 0) {
        edits[i][j] = i + j;
        continue;
      }
      edits[i][j] = std::min({edits[i - 1][j] + 1, edits[i][j - 1] + 1,
                              edits[i - 1][j - 1] + (from[i - 1] == to[j - 1] ? 0 : 1)});
      if (i > 1 && j > 1 && from[i - 1] == to[j - 2] && from[i - 2] == to[j - 1]) {
        edits[i][j] = std::min(edits[i][j], edits[i - 2][j - 2] + 1);
      }
    }
  }
  return edits.back().back();
}

}  // namespace

std::string lowercase(std::string text) {
  for (char& letter : text) {
    letter = letter >= 'A' && letter <= 'Z' ? static_cast<char>(letter - 'A' + 'a') : letter;
  }
  return text;
}

std::vector<std::string> closest(const std::string& word, const std::vector<std::string>& names) {
  const std::string lower = lowercase(word);
  size_t least = word.size() > 5 ? 2 : 1;
  std::vector<std::string> found;
  for (const std::string& name : names) {
    const size_t edits =
        !word.empty() && name.rfind(lower, 0) == 0 ? 0 : edit_distance(lower, name);
    if (edits < least) {
      least = edits;
      found.clear();
    }
    if (edits == least) {
      found.push_back(name);
    }
  }
  return found;
}

size_t width(const std::string& text) {
  if (std::all_of(text.begin(), text.end(), is_plain)) {
    return text.size();
  }
  std::wstring wide(text.size() + 1, L'\0');
  std::mbstowcs(wide.data(), text.c_str(), text.size());
  return std::max(wcswidth(wide.c_str(), wide.size()), 0);
}

std::string clipped(std::string line, size_t columns) {
  if (width(line) <= columns) {
    return line;
  }
  // Not in the middle of a character.
  for (bool whole = true; !line.empty() && (!whole || width(line) >= columns); line.pop_back()) {
    whole = (line.back() & 0xc0) != 0x80;
  }
  return line + ">";
}

std::string hex(const std::string& bytes) {
  std::string digits(2 * bytes.size(), '0');
  char* next = digits.data();
  for (const unsigned char byte : bytes) {
    *next++ = "0123456789abcdef"[byte >> 4];
    *next++ = "0123456789abcdef"[byte & 15];
  }
  return digits;
}

std::string printable(const std::string& bytes) {
  return escaped(bytes, [](wchar_t /*letter*/, const std::string& character) {
    std::string text;
    for (const char byte : character) {
      text += "\\x" + hex({byte});
    }
    return text;
  });
}

std::string printable_json(const std::string& json) {
  // Jansson escapes only the controls below the space. No control lies above U+FFFF.
  return escaped(json, [](wchar_t letter, const std::string& character) {
    // Without a UTF-8 locale, characters arrive byte by byte.
    return (character.size() == 1 && letter != 0x7f) || letter > 0xffff
               ? character
               : "\\u" + hex({static_cast<char>(letter >> 8), static_cast<char>(letter)});
  });
}

std::string iso_time(int64_t ms) {
  const time_t seconds = ms / 1000;
  tm parts{};
  gmtime_r(&seconds, &parts);
  std::array<char, 40> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%Y-%m-%dT%H:%M:%SZ", &parts)};
}

std::string whole_seconds(const std::string& time) {
  return time.substr(0, sizeof "YYYY-MM-DDTHH:MM:SS" - 1) + "Z";
}

std::string age(int64_t ms) {
  const auto both = [](int64_t count, int64_t per_larger, char larger, char unit) {
    const int64_t rest = count % per_larger;
    return std::to_string(count / per_larger) + larger + (rest < 10 ? "0" : "") +
           std::to_string(rest) + unit;
  };
  const int64_t seconds = ms / 1000;
  if (seconds < 60) {
    return std::to_string(seconds) + "s";
  }
  if (seconds < 3600) {
    return both(seconds, 60, 'm', 's');
  }
  return seconds < 86400 ? both(seconds / 60, 60, 'h', 'm') : both(seconds / 3600, 24, 'd', 'h');
}

std::string brief_age(int64_t ms) {
  if (ms < 1000) {
    return std::to_string(ms) + "ms";
  }
  if (ms < 10'000 && ms / 100 % 10 != 0) {
    return std::to_string(ms / 1000) + "." + std::to_string(ms / 100 % 10) + "s";
  }
  const std::string text = age(ms);
  const bool is_round = ms >= 60'000 && text.compare(text.size() - 3, 2, "00") == 0;
  return is_round ? text.substr(0, text.size() - 3) : text;
}

}  // namespace fence::cli
