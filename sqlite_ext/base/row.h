// Values on their way into a statement, and columns on their way out of one.
#ifndef FENCE_SQLITE_EXT_ROW_H
#define FENCE_SQLITE_EXT_ROW_H

#include <concepts>
#include <cstdint>
#include <cstring>
#include <string_view>
#include <type_traits>

#include "core/base/refusal.h"
#include "sqlite_ext/base/sqlite.h"

namespace fence {

// A struct of a fixed number of bytes, such as a Seal or a WriterHash. It is stored as a BLOB.
template <typename T>
concept Mark = std::is_array_v<decltype(T::bytes)>;

// One value, which gets its SQL type from its C++ type. It borrows the bytes of a text or a blob.
struct Field {
  enum class Type : unsigned char { null, integer, text, blob };

  Field() = default;
  Field(std::integral auto number) : type(Type::integer), integer(static_cast<int64_t>(number)) {}
  Field(std::string_view text) : type(Type::text), bytes(text) {}
  Field(const char* text) : Field(std::string_view(text)) {}
  Field(const Mark auto& mark)
      : type(Type::blob), bytes(reinterpret_cast<const char*>(mark.bytes), sizeof mark.bytes) {}
  template <typename T>
  Field(const Maybe<T>& maybe) : Field(maybe.known ? Field(maybe.value) : Field()) {}

  Type type = Type::null;
  int64_t integer = 0;
  std::string_view bytes;
};

inline Field blob(std::string_view bytes) {
  Field field(bytes);
  field.type = Field::Type::blob;
  return field;
}

inline Field text_or_null(std::string_view text) { return text.empty() ? Field() : Field(text); }

// Binds a parameter, counted from 1, and returns SQLite's result code.
int bind_field(sqlite3_stmt* statement, int position, const Field& field);

// Whether the value has the field's type and content.
bool same_value(sqlite3_value* value, const Field& field);

// The current row of a statement. Without a row, every column is NULL.
class Row {
 public:
  explicit Row(sqlite3_stmt* statement = nullptr) : statement_(statement) {}

  // These convert as SQLite does, so NULL is 0 or empty. Bytes are valid until the next step.
  int64_t integer(int column) const { return sqlite3_column_int64(statement_, column); }
  bool is_true(int column) const { return integer(column) != 0; }
  std::string_view text(int column) const;
  std::string_view blob(int column) const;

  int type(int column) const { return sqlite3_column_type(statement_, column); }
  bool is_null(int column) const { return type(column) == SQLITE_NULL; }
  sqlite3_stmt* statement() const { return statement_; }

 protected:
  sqlite3_stmt* statement_;
};

// Tells read_columns that these bytes are stored as a BLOB, and not as TEXT.
struct AsBlob {
  std::string_view& bytes;
};

// Each of these is false if the column does not have the type that Fence stores there.
bool read_column(const Row& row, int column, int64_t& number);
bool read_column(const Row& row, int column, bool& truth);  // It must be 0 or 1.
bool read_column(const Row& row, int column, std::string_view& text);
bool read_column(const Row& row, int column, AsBlob target);
bool read_bytes_of_mark(const Row& row, int column, void* bytes, int size);

bool read_column(const Row& row, int column, Mark auto& mark) {
  return read_bytes_of_mark(row, column, mark.bytes, sizeof mark.bytes);
}

template <typename T>
bool read_column(const Row& row, int column, Maybe<T>& maybe) {
  maybe.known = !row.is_null(column);
  return !maybe.known || read_column(row, column, maybe.value);
}

// Reads the columns from `first` on into the targets, by their types. It stops and returns false at
// the first column of another type, because anybody can write to the file.
bool read_columns(const Row& row, int first, auto&&... targets) {
  return (read_column(row, first++, targets) && ...);
}

}  // namespace fence

#endif
