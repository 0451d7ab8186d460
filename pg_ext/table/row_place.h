// Where rows stood when this session last saw them, so that it finds them without the index. A
// place is a guess that is tried each time, and no content is kept here: nobody has to tell a
// session that a row has changed or moved.
#ifndef FENCE_PG_EXT_ROW_PLACE_H
#define FENCE_PG_EXT_ROW_PLACE_H

#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"

namespace fence {

// Not valid: none is known.
ItemPointerData recall_place(const RecordName& name);
// Another name may lose its place for it.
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

// As store_row, for rows that are found by their place and replaced again and again. Returns
// the new place, if it is known.
ItemPointerData store_at_place(Relation table, ItemPointerData replaced, Datum* values,
                               bool* nulls);

}  // namespace fence

#endif
