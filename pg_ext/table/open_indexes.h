// The indexes of one of Fence's tables, to add entries to. open_table has refused those that have
// more than plain columns, so no executor is needed.
#ifndef FENCE_PG_EXT_OPEN_INDEXES_H
#define FENCE_PG_EXT_OPEN_INDEXES_H

#include "pg_ext/base/server.h"

namespace fence {

class OpenIndexes {
 public:
  // Takes RowExclusive on them, to the end of the transaction.
  void open(Relation table);
  // For the row at that place. values: of all its columns, none NULL. Returns whether there may be
  // another row of the same key, which is no error and is not waited for.
  bool add(ItemPointer place, const Datum* values) const;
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

}  // namespace fence

#endif
