// What a table of the application looks like, as far as its protection depends on that.
#ifndef FENCE_SQLITE_EXT_TABLE_SHAPE_H
#define FENCE_SQLITE_EXT_TABLE_SHAPE_H

#include <string_view>

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;
class SchemaRows;

// What the rowid is called where no column has that name.
inline constexpr const char* rowid_names[] = {"rowid", "oid", "_rowid_"};

struct TableColumn {
  const char* name = nullptr;
  const char* fallback = nullptr;  // the text of its DEFAULT, if it has one
  bool fallback_constant = false;  // a number, a text or a blob
  bool not_null = false;
  bool generated = false;
};

struct UniqueColumn {
  UniqueColumn* next = nullptr;
  int column = 0;  // its number in the table; below 0: an expression
  const char* collation = nullptr;
};

// By which REPLACE finds rows that it deletes unseen.
struct UniqueIndex {
  UniqueIndex* next = nullptr;
  const char* name = nullptr;
  bool primary = false;
  bool partial = false;
  UniqueColumn* columns = nullptr;
};

class TableShape {
 public:
  // Reads what main has under that name, which is compared as SQLite does, in either case. Only
  // where there is an ordinary table is the rest read. schema: of a protected table, where it was
  // read already. False: failed.
  bool read(Connection* connection, std::string_view relation, const SchemaRows* schema,
            Failure* failure) noexcept;

  bool exists() const noexcept { return name_ != nullptr; }
  // "is a view" and the like, or nullptr where it is an ordinary table.
  const char* kind_fault() const noexcept { return kind_fault_; }
  // As the schema spells it.
  const char* name() const noexcept { return name_; }

  int column_count() const noexcept { return column_count_; }
  const TableColumn& column(int number) const noexcept { return columns_[number]; }
  // Its number, or -1.
  int find_column(std::string_view name) const noexcept;
  // The same after SET, where a name that no column has can only mean the rowid.
  int find_assigned(std::string_view name) const noexcept {
    const int column = find_column(name);
    return column < 0 ? rowid_column_ : column;
  }

  bool has_rowid() const noexcept { return has_rowid_; }
  // The column that is another name of the rowid, or -1.
  int rowid_column() const noexcept { return rowid_column_; }
  // What the rowid can be called, whatever the columns are called; nullptr: nothing.
  const char* rowid_name() const noexcept;
  const UniqueIndex* uniques() const noexcept { return uniques_; }

 private:
  bool find(Connection* connection, std::string_view relation, Failure* failure) noexcept;
  bool count_columns(Connection* connection, int* count, Failure* failure) noexcept;
  void take(std::string_view type, std::string_view name, std::string_view sql) noexcept;
  bool read_columns(Connection* connection, Failure* failure) noexcept;
  bool read_uniques(Connection* connection, Failure* failure) noexcept;
  bool read_index(Connection* connection, UniqueIndex* index, Failure* failure) noexcept;

  Arena arena_;
  const char* name_ = nullptr;
  const char* kind_fault_ = nullptr;
  TableColumn* columns_ = nullptr;
  int column_count_ = 0;
  UniqueIndex* uniques_ = nullptr;
  bool has_rowid_ = true;
  int rowid_column_ = -1;
};

}  // namespace fence

#endif
