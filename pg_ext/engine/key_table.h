// The table that the record, entries, values or trim marks of a key stand in: Fence's own, or a
// part of it, which is a partition or a shard of Citus. A key is never spread over several, so all
// that holds of the table holds of the part.
#ifndef FENCE_PG_EXT_KEY_TABLE_H
#define FENCE_PG_EXT_KEY_TABLE_H

#include "pg_ext/engine/relations.h"

namespace fence {

// In the order of the table (sql/pg/state/20-tables.sql).
namespace entry_column {
enum : int { idx, epoch, ns, key, payload, count };
static_assert(count == entry_columns, "as many as the table has");
}  // namespace entry_column

// whole: one of these four of relations(). A part is locked (AccessShare) to the end of the
// transaction. ZF012 where it is missing, or on another node.
const OwnTable& table_of(const OwnTable& whole, const RecordName& name);

inline const OwnTable& entry_table(const RecordName& name) {
  return table_of(relations().entry, name);
}

// 1: it has none.
int count_entry_partitions();

// That partition, or nullptr where the table is none of them.
const OwnTable* find_entry_partition(Oid table);

}  // namespace fence

#endif
