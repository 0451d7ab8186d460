// The table that the entries of a key stand in: fence_internal.entry, or one of its partitions. A
// log is never spread over several, so all that holds of the table holds of the partition.
#ifndef FENCE_PG_EXT_KEY_TABLE_H
#define FENCE_PG_EXT_KEY_TABLE_H

#include "pg_ext/relations.h"

namespace fence {

// In the order of the table (sql/pg/20-tables.sql).
namespace entry_column {
enum : int { idx, epoch, ns, key, payload, count };
static_assert(count == entry_columns, "as many as the table has");
}  // namespace entry_column

// ZF012 where its partition is missing. A partition is locked (AccessShare) to the end of the
// transaction.
const OwnTable& entry_table(const RecordName& name);

// 1: it has none.
int count_entry_partitions();

// That partition, or nullptr where the table is none of them.
const OwnTable* find_entry_partition(Oid table);

}  // namespace fence

#endif
