// JSON values: Jansson's, with their references counted.
#ifndef FENCE_CLIENT_JSON_H
#define FENCE_CLIENT_JSON_H

#include <jansson.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace fence {
inline namespace client {

// Copies are the same value. What is missing, or of another type than is asked for, reads as null.
class Json {
 public:
  Json() : Json(json_null()) {}
  // Takes the reference over.
  explicit Json(json_t* value) : value_(value == nullptr ? json_null() : value, json_decref) {}
  // Null where the text is no JSON.
  static Json parse(std::string_view text);
  // Null where the text is no UTF-8.
  static Json string(const std::string& text) {
    return Json(json_stringn(text.data(), text.size()));
  }

  bool is_null() const noexcept { return json_is_null(value_.get()); }
  bool is_true() const noexcept { return json_is_true(value_.get()); }
  std::string text() const;
  // Of a number, or of a decimal string as Fence writes those of 64 bits.
  std::optional<int64_t> number() const;
  std::vector<Json> elements() const;
  Json operator[](const char* name) const;

  Json& set(const std::string& name, const Json& member);
  Json& push(const Json& element);
  // On one line, members in the order in which they were set.
  std::string dump() const;

 private:
  std::shared_ptr<json_t> value_;
};

}  // namespace client
}  // namespace fence

#endif
