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
  // Sets ?1 to a text that outlives the rows.
  bool bind(std::string_view text, Failure* failure) noexcept;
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

// Which keys are asked about; of a part that is empty: all.
struct VerifyRange {
  std::string_view ns;
  std::string_view key;
};

enum class VerifyStep : unsigned char { found, done, failed };

// Does the error say that the file is damaged, rather than that this was no moment to read?
bool is_damage(int rc) noexcept;

// The rows of one statement.
class Walk {
 public:
  Walk() = default;
  ~Walk() { stop(); }
  Walk(const Walk&) = delete;
  Walk& operator=(const Walk&) = delete;

  // Where the table cannot be read, readable() is false and there are no rows. False: an
  // error that says nothing about the file (no memory, cancelled, …).
  bool start(Connection* connection, const char* sql, const VerifyRange& range,
             Failure* failure) noexcept;
  bool advance(Failure* failure) noexcept;
  void stop() noexcept;

  bool at_row() const noexcept { return at_row_; }
  bool readable() const noexcept { return readable_; }
  sqlite3_stmt* row() const noexcept { return statement_; }

 private:
  bool end(int rc, Failure* failure) noexcept;

  Connection* connection_ = nullptr;
  sqlite3_stmt* statement_ = nullptr;
  bool at_row_ = false;
  bool readable_ = true;
};

}  // namespace fence

#endif
