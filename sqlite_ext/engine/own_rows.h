// The rows of a statement that is prepared for one use, its text made from a name.
#ifndef FENCE_SQLITE_EXT_OWN_ROWS_H
#define FENCE_SQLITE_EXT_OWN_ROWS_H

#include <cstdint>
#include <string_view>

#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

class OwnRows {
 public:
  explicit OwnRows(Connection* connection) noexcept : connection_(connection) {}
  ~OwnRows() { sqlite3_finalize(statement_); }
  OwnRows(const OwnRows&) = delete;
  OwnRows& operator=(const OwnRows&) = delete;

  // format: with one %.*Q or %.*w, for the name. False: failed, with SQLite's own error.
  bool start(const char* format, std::string_view name, Failure* failure) noexcept;
  // Advances; false where there is no row, or it has failed.
  bool step(Failure* failure) noexcept;

  // Of the row. A text or blob is valid until the next step; one that is NULL is empty.
  std::string_view text(int column) const noexcept;
  std::string_view blob(int column) const noexcept;
  int64_t number(int column) const noexcept { return sqlite3_column_int64(statement_, column); }
  bool is_null(int column) const noexcept {
    return sqlite3_column_type(statement_, column) == SQLITE_NULL;
  }

 private:
  Connection* connection_;
  sqlite3_stmt* statement_ = nullptr;
};

// Runs one statement whose text is made so.
bool run_own(Connection* connection, const char* format, std::string_view name,
             Failure* failure) noexcept;

}  // namespace fence

#endif
