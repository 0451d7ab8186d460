#include "sqlite_ext/base/row.h"

namespace fence {

int bind_field(sqlite3_stmt* statement, int position, const Field& field) {
  // A null pointer would be bound as NULL, and not as an empty value.
  const char* data = field.bytes.empty() ? "" : field.bytes.data();
  switch (field.type) {
    case Field::Type::integer:
      return sqlite3_bind_int64(statement, position, field.integer);
    case Field::Type::text:
      return sqlite3_bind_text64(statement, position, data, field.bytes.size(), SQLITE_STATIC,
                                 SQLITE_UTF8);
    case Field::Type::blob:
      return sqlite3_bind_blob64(statement, position, data, field.bytes.size(), SQLITE_STATIC);
    case Field::Type::null:
      break;
  }
  return sqlite3_bind_null(statement, position);
}

bool same_value(sqlite3_value* value, const Field& field) {
  // Asking for the size converts a text to UTF-8. sqlite3_value_text would copy it to add a NUL.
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

std::string_view Row::text(int column) const {
  const auto* data = reinterpret_cast<const char*>(sqlite3_column_text(statement_, column));
  if (data == nullptr) {
    return {};
  }
  return {data, static_cast<size_t>(sqlite3_column_bytes(statement_, column))};
}

std::string_view Row::blob(int column) const {
  const auto* data = static_cast<const char*>(sqlite3_column_blob(statement_, column));
  if (data == nullptr) {
    return {};
  }
  return {data, static_cast<size_t>(sqlite3_column_bytes(statement_, column))};
}

// Each sqlite3_column_* takes the connection's mutex again, so the value is fetched only once.
bool read_column(const Row& row, int column, int64_t& number) {
  sqlite3_value* stored = sqlite3_column_value(row.statement(), column);
  if (sqlite3_value_type(stored) != SQLITE_INTEGER) {
    return false;
  }
  number = sqlite3_value_int64(stored);
  return true;
}

bool read_column(const Row& row, int column, bool& truth) {
  int64_t number = 0;
  const bool is_sound = read_column(row, column, number) && (number == 0 || number == 1);
  truth = number == 1;
  return is_sound;
}

bool read_column(const Row& row, int column, std::string_view& text) {
  if (row.type(column) != SQLITE_TEXT) {
    return false;
  }
  text = row.text(column);
  return text.data() != nullptr;
}

bool read_column(const Row& row, int column, AsBlob target) {
  if (row.type(column) != SQLITE_BLOB) {
    return false;
  }
  target.bytes = row.blob(column);
  return true;
}

bool read_bytes_of_mark(const Row& row, int column, void* bytes, int size) {
  sqlite3_value* stored = sqlite3_column_value(row.statement(), column);
  if (sqlite3_value_type(stored) != SQLITE_BLOB || sqlite3_value_bytes(stored) != size) {
    return false;
  }
  std::memcpy(bytes, sqlite3_value_blob(stored), static_cast<size_t>(size));
  return true;
}

}  // namespace fence
