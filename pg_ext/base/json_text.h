// A JSON answer, put together as text. 64-bit numbers are decimal strings.
#ifndef FENCE_PG_EXT_JSON_TEXT_H
#define FENCE_PG_EXT_JSON_TEXT_H

#include "core/base/json_text.h"
#include "pg_ext/base/server.h"

extern "C" {
#include "lib/stringinfo.h"
}

namespace fence {

class JsonResult : public JsonText {
 public:
  JsonResult();
  Datum as_jsonb() const;

 private:
  static void append(JsonText* self, std::string_view text);

  StringInfoData text_;
};

}  // namespace fence

#endif
