// Where rows stood when this session last saw them, so that it finds them without the index. A
// place is a guess that is tried each time, and no content is kept here: nobody has to tell a
// session that a row has changed or moved.
#ifndef FENCE_PG_EXT_ROW_PLACE_H
#define FENCE_PG_EXT_ROW_PLACE_H

#include "pg_ext/base/compat.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"

namespace fence {

inline ItemPointerData place_at(BlockNumber page, OffsetNumber offset) {
  return {{static_cast<uint16>(page >> 16), static_cast<uint16>(page)}, offset};
}

// Not valid: none is known.
ItemPointerData recall_place(const RecordName& name);
// Another name may lose its place for it.
void remember_place(const RecordName& name, const ItemPointerData& place);

// The index had to be asked for the row at that place. A session to which that keeps happening
// remembers the other rows of the page, too. table: one whose third column is the hash of the name.
void remember_neighbours(Relation table, const ItemPointerData& place);

// Whether a place that was remembered is still inside the table or index.
bool has_page(Relation relation, BlockNumber page);

// Puts into row what is committed now, or this transaction's own, of the row that stands or stood
// at that place. False where there is none: ask the index. Serializable transactions do not come to
// depend on it.
bool fetch_from_place(Relation table, ItemPointerData place, TupleTableSlot* row);
// False also where it has another name. table: one whose first two columns are the name, and
// unique.
bool fetch_from_place(Relation table, const RecordName& name, ItemPointerData place,
                      TupleTableSlot* row);

// As store_row, for rows that are found by their place and replaced again and again. Returns
// the new place, if it is known.
ItemPointerData store_at_place(Relation table, ItemPointerData replaced, Datum* values,
                               bool* nulls);

// A copy of a row that was live, and the buffer that it stood in. Whoever replaces or removes a row
// writes to its header first: while the buffer shows the same bytes the row is live still, which
// takes no open table, slot or snapshot to see.

class RowImage {
 public:
  // row: fetched from one of the tables of relations(); name: empty, or in the row. Of a row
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
  char bytes_[768] = {};  // a record with names of 255 bytes has 660; a longer one is not kept
};

}  // namespace fence

#endif
