// JSON in the arguments and results of calls.
#ifndef FENCE_PG_EXT_JSON_H
#define FENCE_PG_EXT_JSON_H

#include <string_view>

#include "core/base/json_text.h"
#include "pg_ext/base/server.h"

extern "C" {
#include "lib/stringinfo.h"
#include "utils/jsonb.h"
}

namespace fence {

// JSON among the arguments of a call: an array, and the objects in it.

class JsonArray {
 public:
  // A jsonb that is not NULL.
  explicit JsonArray(Datum json) : root_(&DatumGetJsonbP(json)->root) {}

  bool is_array() const { return JsonContainerIsArray(root_) && !JsonContainerIsScalar(root_); }
  int count() const { return static_cast<int>(JsonContainerSize(root_)); }
  const JsonbValue* at(int i) const {
    return getIthJsonbValueFromContainer(root_, static_cast<uint32>(i));
  }
  // False where the element is no string. *text lives as long as the argument.
  bool text_at(int i, std::string_view* text) const {
    const JsonbValue* element = at(i);
    if (element->type != jbvString) {
      return false;
    }
    *text = {element->val.string.val, static_cast<size_t>(element->val.string.len)};
    return true;
  }

 private:
  JsonbContainer* root_;
};

// The member of an object; nullptr: it has none of that name, or is no object.
const JsonbValue* json_member(const JsonbValue& object, const char* name);

// Of a string. Lives as long as the argument.
std::string_view json_text(const JsonbValue& string);

// A number, or text that may be one.
bool is_json_number(const JsonbValue& value);
// As text, whether or not it is one: 5.0 is 5, as where JSON numbers are doubles.
std::string_view json_digits(const JsonbValue& value);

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
