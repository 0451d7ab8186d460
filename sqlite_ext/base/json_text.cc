#include "sqlite_ext/base/json_text.h"

#include <cstring>

namespace fence {

namespace {
// By this subtype SQLite's JSON functions know a value that needs no quotes.
constexpr unsigned json_subtype = 'J';
}  // namespace

JsonResult::JsonResult(sqlite3_context* context) noexcept
    : JsonText(append),
      context_(context),
      text_(sqlite3_str_new(sqlite3_context_db_handle(context))) {}

JsonResult::~JsonResult() { sqlite3_free(sqlite3_str_finish(text_)); }

void JsonResult::append(JsonText* self, std::string_view text) noexcept {
  sqlite3_str_append(static_cast<JsonResult*>(self)->text_, text.data(),
                     static_cast<int>(text.size()));
}

void JsonResult::finish() noexcept {
  const int rc = sqlite3_str_errcode(text_);
  if (rc != SQLITE_OK) {
    sqlite3_result_error_code(context_, rc);
    return;
  }
  const int size = sqlite3_str_length(text_);
  sqlite3_result_text(context_, sqlite3_str_finish(text_), size, sqlite3_free);
  sqlite3_result_subtype(context_, json_subtype);
  text_ = nullptr;
}

bool is_json_array(std::string_view json) noexcept {
  for (const char c : json) {
    if (c != ' ' && c != '\t' && c != '\n' && c != '\r') {
      return c == '[';
    }
  }
  return false;
}

bool has_nul(std::string_view json) noexcept {
  static const char escaped[] = "\\u0000";
  constexpr size_t size = sizeof escaped - 1;
  for (size_t i = 0; i < json.size(); ++i) {
    if (json[i] == '\0') {
      return true;
    }
    if (json[i] != '\\') {
      continue;
    }
    if (json.size() - i >= size && std::memcmp(json.data() + i, escaped, size) == 0) {
      return true;
    }
    ++i;  // a backslash of its own, or another escape
  }
  return false;
}

}  // namespace fence
