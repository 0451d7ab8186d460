#include "sqlite_ext/base/stored_row.h"

#include <cstring>

namespace fence {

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
