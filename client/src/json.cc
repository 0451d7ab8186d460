#include "client/src/json.h"

#include "core/base/number.h"

namespace fence {
inline namespace client {

Json Json::parse(std::string_view text) {
  return Json(json_loadb(text.data(), text.size(), 0, nullptr));
}

std::string Json::text() const {
  const char* text = json_string_value(value_.get());
  return text == nullptr ? "" : std::string(text, json_string_length(value_.get()));
}

std::optional<int64_t> Json::number() const {
  if (json_is_integer(value_.get())) {
    return json_integer_value(value_.get());
  }
  const ParsedNumber parsed = parse_decimal(text());
  return parsed.ok ? std::optional(parsed.value) : std::nullopt;
}

std::vector<Json> Json::elements() const {
  std::vector<Json> elements;
  elements.reserve(json_array_size(value_.get()));
  for (size_t i = 0; i < json_array_size(value_.get()); ++i) {
    elements.emplace_back(json_incref(json_array_get(value_.get(), i)));
  }
  return elements;
}

Json Json::operator[](const char* name) const {
  return Json(json_incref(json_object_get(value_.get(), name)));
}

Json& Json::set(const std::string& name, const Json& member) {
  json_object_set(value_.get(), name.c_str(), member.value_.get());
  return *this;
}

Json& Json::push(const Json& element) {
  json_array_append(value_.get(), element.value_.get());
  return *this;
}

std::string Json::dump() const {
  constexpr size_t flags = JSON_COMPACT | JSON_ENCODE_ANY;
  std::string text(json_dumpb(value_.get(), nullptr, 0, flags), '\0');
  json_dumpb(value_.get(), text.data(), text.size(), flags);
  return text;
}

}  // namespace client
}  // namespace fence
