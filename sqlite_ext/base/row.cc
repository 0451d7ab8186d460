#include "sqlite_ext/base/row.h"

#include <cstring>

namespace fence {

Field integer_field(int64_t value) noexcept {
  Field field;
  field.type = Field::Type::integer;
  field.integer = value;
  return field;
}

Field text_field(std::string_view text) noexcept {
  Field field;
  field.type = Field::Type::text;
  field.bytes = text;
  return field;
}

Field optional_text_field(std::string_view text) noexcept {
  return text.empty() ? Field() : text_field(text);
}

Field blob_field(const void* data, size_t size) noexcept {
  Field field;
  field.type = Field::Type::blob;
  field.bytes = std::string_view(static_cast<const char*>(data), size);
  return field;
}

int bind_field(sqlite3_stmt* statement, int position, const Field& field) noexcept {
  switch (field.type) {
    case Field::Type::integer:
      return sqlite3_bind_int64(statement, position, field.integer);
    case Field::Type::text:
      return sqlite3_bind_text64(statement, position, field.bytes.data(), field.bytes.size(),
                                 SQLITE_STATIC, SQLITE_UTF8);
    case Field::Type::blob:
      // A null pointer would be bound as NULL, not as an empty blob.
      return sqlite3_bind_blob64(statement, position, field.bytes.empty() ? "" : field.bytes.data(),
                                 field.bytes.size(), SQLITE_STATIC);
    case Field::Type::null:
      break;
  }
  return sqlite3_bind_null(statement, position);
}

bool same_value(sqlite3_value* value, const Field& field) noexcept {
  // Asking for the size makes UTF-8 of a text. sqlite3_value_text would copy it for the sake of a
  // NUL.
  const auto same_bytes = [&] {
    const auto size = static_cast<size_t>(sqlite3_value_bytes(value));
    const void* data = sqlite3_value_blob(value);
    return size == field.bytes.size() &&
           (size == 0 || (data != nullptr && std::memcmp(data, field.bytes.data(), size) == 0));
  };
  switch (field.type) {
    case Field::Type::integer:
      return sqlite3_value_type(value) == SQLITE_INTEGER &&
             sqlite3_value_int64(value) == field.integer;
    case Field::Type::text:
      return sqlite3_value_type(value) == SQLITE_TEXT && same_bytes();
    case Field::Type::blob:
      return sqlite3_value_type(value) == SQLITE_BLOB && same_bytes();
    case Field::Type::null:
      break;
  }
  return sqlite3_value_type(value) == SQLITE_NULL;
}

// Each sqlite3_column_* takes the connection's mutex anew, which whatever calls Fence holds
// already.
bool read_integer(sqlite3_stmt* row, int column, int64_t* value) noexcept {
  sqlite3_value* stored = sqlite3_column_value(row, column);
  if (sqlite3_value_type(stored) != SQLITE_INTEGER) {
    return false;
  }
  *value = sqlite3_value_int64(stored);
  return true;
}

bool read_16_bytes(sqlite3_stmt* row, int column, unsigned char (&bytes)[16]) noexcept {
  sqlite3_value* stored = sqlite3_column_value(row, column);
  if (sqlite3_value_type(stored) != SQLITE_BLOB || sqlite3_value_bytes(stored) != 16) {
    return false;
  }
  std::memcpy(bytes, sqlite3_value_blob(stored), 16);
  return true;
}

bool read_text(sqlite3_stmt* row, int column, std::string_view* text) noexcept {
  if (sqlite3_column_type(row, column) != SQLITE_TEXT) {
    return false;
  }
  const auto* data = reinterpret_cast<const char*>(sqlite3_column_text(row, column));
  *text = data == nullptr
              ? std::string_view()
              : std::string_view(data, static_cast<size_t>(sqlite3_column_bytes(row, column)));
  return data != nullptr;
}

bool read_blob(sqlite3_stmt* row, int column, std::string_view* bytes) noexcept {
  if (sqlite3_column_type(row, column) != SQLITE_BLOB) {
    return false;
  }
  const auto* data = static_cast<const char*>(sqlite3_column_blob(row, column));
  const auto size = static_cast<size_t>(sqlite3_column_bytes(row, column));
  *bytes = size == 0 ? std::string_view() : std::string_view(data, size);
  return true;
}

}  // namespace fence
