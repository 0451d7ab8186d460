#include "sqlite_ext/engine/json_argument.h"

namespace fence {

bool read_json(sqlite3_value* value, std::string_view* json, Failure* failure) noexcept {
  *json = {};
  if (sqlite3_value_type(value) != SQLITE_TEXT) {
    return true;
  }
  const auto* text = reinterpret_cast<const char*>(sqlite3_value_text(value));
  if (text == nullptr) {
    failure->out_of_memory();
    return false;
  }
  *json = {text, static_cast<size_t>(sqlite3_value_bytes(value))};
  return true;
}

bool refuse_list(Refusal refusal, Arena* arena, Failure* failure) noexcept {
  refusal.fault = arena->copy(refusal.fault);
  if (refusal.fault == nullptr) {
    failure->out_of_memory();
  } else {
    failure->refuse(refusal);
  }
  return false;
}

}  // namespace fence
