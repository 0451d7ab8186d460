// Where rows stood when this session last saw them, so that it finds them without the index. A
// place is a guess that is tried each time, and no content is kept here: nobody has to tell a
// session that a row has changed or moved.
#ifndef FENCE_PG_EXT_ROW_PLACE_H
#define FENCE_PG_EXT_ROW_PLACE_H

#include "pg_ext/base/record_name.h"
#include "pg_ext/table/relations.h"

namespace fence {

// Not valid: none is known.
ItemPointerData recall_place(const RecordName& name);
// Another name may lose its place for it. A place that is not valid is ignored.
void remember_place(const RecordName& name, const ItemPointerData& place);

// The index had to be asked for the row at that place. A session to which that keeps happening
// remembers the other rows of the page, too. table: one whose third column is the hash of the name.
void remember_neighbours(Relation table, const ItemPointerData& place);

// Puts into row what is committed now, or this transaction's own, of the row that stands or stood
// at that place. False where there is none: ask the index. Serializable transactions do not come to
// depend on it.
bool fetch_from_place(Relation table, ItemPointerData place, TupleTableSlot* row);
// False also where it has another name. table: one whose first two columns are the name, and
// unique.
bool fetch_from_place(Relation table, const RecordName& name, ItemPointerData place,
                      TupleTableSlot* row);

// Calls take(row) for the row of that name, if there is one, as it is committed now or this
// transaction has written it. The table is as for fetch_from_place().
template <typename Take>
void read_row_of_key(const OwnTable& own, const RecordName& name, Take take) {
  const auto found = [&](TupleTableSlot* row) {
    remember_place(name, row->tts_tid);
    take(row);
  };
  const auto set_keys = [&](IndexScan* scan) {
    scan->equal(name.ns);
    scan->equal(name.key);
  };
  Relation table = open_table(own, AccessShareLock);
  TupleTableSlot* row = table_slot_create(table, nullptr);
  if (fetch_from_place(table, name, recall_place(name), row)) {
    found(row);
  } else {
    find_current_row(own, set_keys, found, BackwardScanDirection);
  }
  ExecDropSingleTupleTableSlot(row);
  table_close(table, NoLock);
}

// False if the table has no row of that name, not even an uncommitted one. Where that is likely, it
// costs a fraction of read_row_of_key(). The table's key begins with the name.
bool may_have_row(const OwnTable& own, const RecordName& name);

// As store_row, for rows that are found by their place and replaced again and again. Returns
// the new place, if it is known.
ItemPointerData store_at_place(Relation table, ItemPointerData replaced, Datum* values,
                               bool* nulls);

}  // namespace fence

#endif
