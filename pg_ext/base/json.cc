#include "pg_ext/base/json.h"

namespace fence {

JsonResult::JsonResult() : JsonText(append) { initStringInfo(&text_); }

void JsonResult::append(JsonText* self, std::string_view text) {
  appendBinaryStringInfo(&static_cast<JsonResult*>(self)->text_, text.data(),
                         static_cast<int>(text.size()));
}

Datum JsonResult::as_jsonb() const {
  return DirectFunctionCall1(jsonb_in, CStringGetDatum(text_.data));
}

}  // namespace fence
