#include "core/base/escape.h"

#include "core/base/name.h"

namespace fence {

namespace {

uint32_t code_of(std::string_view character) noexcept {
  uint32_t code = static_cast<unsigned char>(character[0]);
  code &= character.size() == 1 ? 0x7fU : 0x7fU >> character.size();
  for (size_t i = 1; i < character.size(); ++i) {
    code = code << 6 | (static_cast<unsigned char>(character[i]) & 0x3fU);
  }
  return code;
}

void put_text(std::string_view text, bool in_quotes, TextSink* out) noexcept {
  while (!text.empty() && out->whole()) {
    const size_t length = character_length(text);
    const std::string_view character = length == 0 ? "?" : std::string_view(text.data(), length);
    if (is_control(character)) {
      out->put("\\u");
      for (int shift = 12; shift >= 0; shift -= 4) {
        out->put("0123456789abcdef"[code_of(character) >> shift & 15]);
      }
    } else {
      out->put(in_quotes && (character == "\"" || character == "\\") ? "\\" : "");
      out->put(character);
    }
    text.remove_prefix(character.size());
  }
}

}  // namespace

bool is_control(std::string_view character) noexcept {
  const uint32_t code = code_of(character);
  const auto within = [&](uint32_t least, uint32_t most) { return code >= least && code <= most; };
  return code < 0x20 || within(0x7f, 0x9f) || code == 0x61c || within(0x200e, 0x200f) ||
         within(0x2028, 0x202e) || within(0x2066, 0x2069);
}

void put_escaped(std::string_view text, TextSink* out) noexcept { put_text(text, false, out); }

void put_quoted(std::string_view text, TextSink* out) noexcept {
  out->put('"');
  put_text(text, true, out);
  out->put('"');
}

}  // namespace fence
