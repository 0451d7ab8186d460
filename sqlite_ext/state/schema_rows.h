// What the schema of main has of protected tables, read in one pass. SQLite finds a name in the
// schema by reading all of it, so a query for each table would be slow if there are many.
#ifndef FENCE_SQLITE_EXT_SCHEMA_ROWS_H
#define FENCE_SQLITE_EXT_SCHEMA_ROWS_H

#include <span>

#include "sqlite_ext/engine/call.h"

namespace fence {

// Compares names as SQLite does, in either case.
bool same_name(std::string_view left, std::string_view right);

// Each of its texts has a NUL behind it.
struct SchemaObject {
  SchemaObject* next = nullptr;  // It is in the same bucket.
  std::string_view type;
  std::string_view name;
  std::string_view table;  // The object stands on this one.
  std::string_view sql;
};

// It has memory of its own, so that a call which reads the schema often does not grow.
class SchemaRows {
 public:
  // Reads the tables and views that fence_protected_v1 names, and every object whose name begins
  // like those that fence_protect makes. It passes SQLite's errors on.
  void read(Call& call);

  // Returns an object of that name, or null. It looks among tables and views if `tables` is true,
  // and otherwise among the rest.
  const SchemaObject* find(std::string_view name, bool tables) const;

 private:
  std::string_view copy(std::string_view text);
  void add(const SchemaObject& object);
  void grow();
  void link(SchemaObject* object);
  SchemaObject*& bucket_of(std::string_view name) const;

  Arena arena_;
  std::span<SchemaObject*> buckets_;  // Their number is a power of two, or 0.
  size_t size_ = 0;
};

}  // namespace fence

#endif
