#include "sqlite_ext/engine/json_argument.h"

#include "sqlite_ext/engine/connection.h"

namespace fence {

bool read_json(sqlite3_value* value, std::string_view* json, Failure* failure) noexcept {
  *json = {};
  const int type = sqlite3_value_type(value);
  if (type != SQLITE_TEXT && (type != SQLITE_BLOB || sqlite3_value_bytes(value) == 0)) {
    return true;
  }
  const auto* text = static_cast<const char*>(type == SQLITE_TEXT ? sqlite3_value_text(value)
                                                                  : sqlite3_value_blob(value));
  if (text == nullptr) {
    failure->out_of_memory();
    return false;
  }
  *json = {text, static_cast<size_t>(sqlite3_value_bytes(value))};
  return true;
}

KeyDigits& new_key_digits(Connection* connection, Arena* arena) noexcept {
  struct Digits {
    KeyDigits text;
  };
  auto* made = arena->make<Digits>();
  return made == nullptr ? connection->key_digits : made->text;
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
