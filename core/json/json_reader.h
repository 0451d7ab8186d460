// Reads JSON text for an engine that has no jsonb. It accepts what PostgreSQL's jsonb accepts:
// RFC 8259 without NUL, lone surrogates and numbers that overflow the type numeric. SQLite's own
// functions differ from that, and from one version to the next.
#ifndef FENCE_CORE_JSON_READER_H
#define FENCE_CORE_JSON_READER_H

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "core/json/json_list.h"

namespace fence {

struct JsonShape {
  int64_t count = 0;         // of the array's elements
  size_t escaped_bytes = 0;  // of all strings that contain an escape
};

// Checks that the text is one array within the limits, in constant memory.
Refusal check_json_list(std::string_view json, const ListRule& rule, JsonShape* shape,
                        ListFault* fault) noexcept;

// The elements of a text that has passed check_json_list. Their strings point into the text or
// into `buffer`, which must have JsonShape::escaped_bytes.
class JsonReader {
 public:
  JsonReader(std::string_view json, const ListRule& rule, char* buffer) noexcept;

  // Call it once for each element.
  JsonElement next() noexcept;

 private:
  char next_token() noexcept;
  std::string_view read_string() noexcept;
  JsonValue read_value() noexcept;
  void skip_container() noexcept;

  const char* at_;
  const char* end_;
  const ListRule& rule_;
  char* buffer_;
};

}  // namespace fence

#endif
