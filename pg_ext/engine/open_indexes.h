// The indexes of one of Fence's tables, to add entries to. open_table has refused those that have
// more than plain columns, so no executor is needed.
#ifndef FENCE_PG_EXT_OPEN_INDEXES_H
#define FENCE_PG_EXT_OPEN_INDEXES_H

#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"

namespace fence {

class OpenIndexes {
 public:
  // Takes RowExclusive on them, to the end of the transaction.
  void open(Relation table);
  // For the row at that place. values: of all its columns, none NULL. Returns whether there may be
  // another row of the same key, which is no error and is not waited for.
  bool add(const RecordName& name, ItemPointer place, const Datum* values) const;
  void end() const;

 private:
  struct Index {
    Relation relation;
    IndexInfo* info;  // nullptr: a b-tree, which asks for none
  };

  Relation table_ = nullptr;
  Index* all_ = nullptr;
  int count_ = 0;
};

// The order of texts under COLLATE "C", found by a shorter way than the server's.

// Lets an open b-tree of Fence's tables use it, in this session's memory of that index alone, until
// the server reads the index anew. Nothing that is stored depends on it.
// An operator class is no option: a primary key cannot have one, and the index would then depend on
// the library.
void compare_quickly(Relation btree);
// Likewise for the equality keys of a scan, which it checks against every index entry it reads.
void match_quickly(ScanKey keys, int count);

}  // namespace fence

#endif
