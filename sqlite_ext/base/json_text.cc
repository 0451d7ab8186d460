#include "sqlite_ext/base/json_text.h"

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

}  // namespace fence
