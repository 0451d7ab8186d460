// JSON in the results of calls.
#ifndef FENCE_PG_EXT_JSON_H
#define FENCE_PG_EXT_JSON_H

#include <string_view>

#include "core/json/json_text.h"
#include "pg_ext/base/server.h"

extern "C" {
#include "lib/stringinfo.h"
#include "utils/jsonb.h"
}

namespace fence {

// A JSON answer, put together as text. 64-bit numbers are decimal strings.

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
