#include "pg_ext/base/json.h"

extern "C" {
#include "utils/jsonb.h"
#include "utils/numeric.h"
}

namespace fence {

const JsonbValue* json_member(const JsonbValue& object, const char* name) {
  if (object.type != jbvBinary || !JsonContainerIsObject(object.val.binary.data)) {
    return nullptr;
  }
  return getKeyJsonValueFromContainer(object.val.binary.data, name, static_cast<int>(strlen(name)),
                                      nullptr);
}

std::string_view json_text(const JsonbValue& string) {
  return {string.val.string.val, static_cast<size_t>(string.val.string.len)};
}

bool is_json_number(const JsonbValue& value) {
  return value.type == jbvString || value.type == jbvNumeric;
}

std::string_view json_digits(const JsonbValue& value) {
  if (value.type == jbvString) {
    return json_text(value);
  }
  const char* text =
      DatumGetCString(DirectFunctionCall1(numeric_out, NumericGetDatum(value.val.numeric)));
  std::string_view digits(text);
  const size_t point = digits.find('.');
  if (point != std::string_view::npos &&
      digits.find_first_not_of('0', point + 1) == std::string_view::npos) {
    digits.remove_suffix(digits.size() - point);
  }
  return digits;
}

JsonResult::JsonResult() : JsonText(append) { initStringInfo(&text_); }

void JsonResult::append(JsonText* self, std::string_view text) {
  appendBinaryStringInfo(&static_cast<JsonResult*>(self)->text_, text.data(),
                         static_cast<int>(text.size()));
}

Datum JsonResult::as_jsonb() const {
  return DirectFunctionCall1(jsonb_in, CStringGetDatum(text_.data));
}

}  // namespace fence
