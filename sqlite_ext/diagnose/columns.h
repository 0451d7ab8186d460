// Reads the columns of a row that may be damaged. A text is valid until the next step.
#ifndef FENCE_SQLITE_EXT_COLUMNS_H
#define FENCE_SQLITE_EXT_COLUMNS_H

#include "core/base/name.h"
#include "sqlite_ext/base/row.h"

namespace fence {

inline int last_column(const Row& row) { return sqlite3_column_count(row.statement()) - 1; }

// It is empty if the column has another type.
inline std::string_view text_at(const Row& row, int column) {
  return row.type(column) == SQLITE_TEXT ? row.text(column) : std::string_view();
}

// These two are also empty if the text is not a valid name or key.
inline std::string_view name_at(const Row& row, int column) {
  const std::string_view name = text_at(row, column);
  return check_name(name) == NameFault::none ? name : std::string_view();
}

inline std::string_view key_at(const Row& row, int column) {
  const std::string_view key = text_at(row, column);
  return check_key(key) == NameFault::none ? key : std::string_view();
}

// It is unknown if the column has another type.
inline Maybe<int64_t> integer_at(const Row& row, int column) {
  int64_t number = 0;
  return read_column(row, column, number) ? number : Maybe<int64_t>();
}

}  // namespace fence

#endif
