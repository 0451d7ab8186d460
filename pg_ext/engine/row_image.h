// A copy of a row that was live, and the buffer that it stood in. Whoever replaces or removes a row
// writes to its header first: while the buffer shows the same bytes the row is live still, which
// takes no open table, slot or snapshot to see.
#ifndef FENCE_PG_EXT_ROW_IMAGE_H
#define FENCE_PG_EXT_ROW_IMAGE_H

#include "pg_ext/base/compat.h"
#include "pg_ext/base/record_name.h"

namespace fence {

class RowImage {
 public:
  // row: fetched from one of the tables of relations(); name: its bytes stand in the row. Of a row
  // that is not known to be committed, or that somebody is changing, nothing is kept.
  void take(Relation table, TupleTableSlot* row, const RecordName& name);

  // Whether it is the row of that name as it is committed now. False: ask the table. Takes
  // AccessShare on that, to the end of the transaction.
  bool is_present(const RecordName& name) const;

 private:
  bool stands_in_buffer() const;

  uint64_t generation_ = 0;  // of the settings, which rises when the table gets another file
  RecordName name_;
  Oid table_ = InvalidOid;
  compat::TableFile file_{};
  Buffer buffer_ = InvalidBuffer;
  ItemPointerData place_{};
  size_t size_ = 0;       // 0: nothing is kept
  char bytes_[768] = {};  // a record with the longest names has 660
};

}  // namespace fence

#endif
