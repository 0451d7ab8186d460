// Most of an append is the way down its b-tree, and that nearly always ends just behind the key's
// previous entry. The server takes such a short cut at the right edge of an index only.
#ifndef FENCE_PG_EXT_LEAF_INSERT_H
#define FENCE_PG_EXT_LEAF_INSERT_H

#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"

namespace fence {

// Adds the entry of a row to a unique b-tree, with the page change and WAL record of the server's
// own insert. False: nothing was done, because an equal entry may exist or the page is full; use
// index_insert. values: of the index's columns, none NULL.
bool insert_into_leaf(Relation table, Relation btree, const RecordName& name, Datum* values,
                      const ItemPointerData& row);

}  // namespace fence

#endif
