// What the schema of main has of protected tables, read at one go: SQLite looks for a name in the
// schema by reading all of it, so a look for each table would be slow where there are many.
#ifndef FENCE_SQLITE_EXT_SCHEMA_ROWS_H
#define FENCE_SQLITE_EXT_SCHEMA_ROWS_H

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

// Names as SQLite compares them, in either case.
bool same_name(std::string_view left, std::string_view right) noexcept;

struct SchemaObject {
  SchemaObject* next = nullptr;  // of the same hash
  std::string_view type;
  std::string_view name;
  std::string_view table;  // that it stands on
  std::string_view sql;
};

class SchemaRows {
 public:
  // Tables and views whose names stand in fence_protected_v1, and all whose name begins as those
  // that fence_protect makes.
  bool read(Connection* connection, Failure* failure) noexcept;

  // The first of that name, compared as SQLite does; tables: a table or view, else anything else.
  const SchemaObject* find(std::string_view name, bool tables) const noexcept;

 private:
  bool add(const SchemaObject& row) noexcept;
  bool grow() noexcept;

  Arena arena_;
  SchemaObject** buckets_ = nullptr;
  size_t bucket_count_ = 0;  // a power of two, or 0
  size_t size_ = 0;
};

}  // namespace fence

#endif
