// A JSON result of a SQL function, of any length.
#ifndef FENCE_SQLITE_EXT_JSON_TEXT_H
#define FENCE_SQLITE_EXT_JSON_TEXT_H

#include <string_view>

#include "core/json/json_text.h"
#include "sqlite_ext/base/sqlite.h"

namespace fence {

class JsonResult : public JsonText {
 public:
  explicit JsonResult(sqlite3_context* context) noexcept;
  ~JsonResult();

  // Makes the text the function's result (SQLITE_NOMEM if it did not fit).
  void finish() noexcept;

 private:
  static void append(JsonText* self, std::string_view text) noexcept;

  sqlite3_context* context_;
  sqlite3_str* text_;
};

}  // namespace fence

#endif
