// What a table of the application looks like, as far as its protection depends on that.
#ifndef FENCE_SQLITE_EXT_TABLE_SHAPE_H
#define FENCE_SQLITE_EXT_TABLE_SHAPE_H

#include <string_view>

#include "sqlite_ext/engine/call.h"

namespace fence {

class SchemaRows;

// The rowid has each of these names, unless a column has it.
inline constexpr const char* rowid_names[] = {"rowid", "oid", "_rowid_"};

struct TableColumn {
  const char* name = nullptr;
  const char* fallback = nullptr;  // This is the text of its DEFAULT, if it has one.
  bool fallback_constant = false;  // That is a number, a text or a blob.
  bool not_null = false;
  bool generated = false;
};

struct UniqueColumn {
  UniqueColumn* next = nullptr;
  int column = 0;  // This is its number in the table, or below 0 for an expression.
  const char* collation = nullptr;
};

// By such an index, REPLACE finds the rows that it deletes unseen.
struct UniqueIndex {
  UniqueIndex* next = nullptr;
  const char* name = nullptr;
  bool primary = false;
  bool partial = false;
  UniqueColumn* columns = nullptr;
};

class TableShape {
 public:
  // Reads what main has under that name, in either case. Only an ordinary table has columns and
  // indexes. A protected table can be looked up in `schema`. After a failure, nothing exists.
  void read(Call& call, std::string_view relation, const SchemaRows* schema = nullptr);

  bool exists() const { return name_ != nullptr; }
  // Returns "it is a view" or the like, and null for an ordinary table.
  const char* kind_fault() const { return kind_fault_; }
  // Returns it as the schema spells it.
  const char* name() const { return name_; }

  const TableColumn& column(int number) const { return columns_[number]; }
  // Returns its number, or -1.
  int find_column(std::string_view name) const;
  // The same after SET, where a name that no column has can only mean the rowid.
  int find_assigned(std::string_view name) const {
    const int column = find_column(name);
    return column < 0 ? rowid_column_ : column;
  }

  bool has_rowid() const { return has_rowid_; }
  // Returns the column that is another name of the rowid, or -1.
  int rowid_column() const { return rowid_column_; }
  // Returns a name of the rowid that no column hides, or null.
  const char* rowid_name() const;
  const UniqueIndex* uniques() const { return uniques_; }

 private:
  void find(Call& call, std::string_view relation);
  void take(std::string_view type, std::string_view name, std::string_view sql);
  void read_columns(Call& call);
  void read_uniques(Call& call);
  void read_index(Call& call, UniqueIndex& index);
  const char* copy(Call& call, std::string_view text);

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
