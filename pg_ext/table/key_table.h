// The table that the record, entries, values or trim marks of a key stand in: Fence's own, or a
// part of it, which is a partition or a shard of Citus. A key is never spread over several, so all
// that holds of the table holds of the part.
#ifndef FENCE_PG_EXT_KEY_TABLE_H
#define FENCE_PG_EXT_KEY_TABLE_H

#include "pg_ext/base/record_name.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/table/table_shape.h"

namespace fence {

// In the order of the table (sql/pg/state/tables.sql).
namespace entry_column {
enum : int { idx, epoch, ns, key, payload, count };
static_assert(count == entry_columns, "as many as the table has");
}  // namespace entry_column

// whole: the records, entries, values, trim marks, leases or history. A part is locked
// (AccessShare) to the end of the transaction. ZF012 where it is missing, or on another node.
const OwnTable& table_of(const OwnTable& whole, const RecordName& name);

inline const OwnTable& entry_table(const RecordName& name) {
  return table_of(relations().entry, name);
}

// The tables that hold the rows of one of relations(): its partitions, or else itself.
int count_parts(const OwnTable& whole);
const OwnTable& part_of(const OwnTable& whole, int number);

// 1: it has none.
int count_entry_partitions();

// That partition, or nullptr where the table is none of them.
const OwnTable* find_entry_partition(Oid table);

// Where Citus has put the rows of a key. The six tables above are distributed
// together, and a call is served on the node that has them, from its own tables and under its own
// locks: a check on one server says nothing of when a row commits on another.

// One of Citus's shards (which are not those of a shard space), on this node.
struct Placement {
  int64_t shard;  // the names of its table and indexes end with it
  int32 group;    // of the node and its standbys
};

// By Citus, in whatever way. Reads its catalog as that is committed now.
bool is_distributed(Oid table);

// whole: one of the six, and distributed. Waits while the shard is moved or split, and keeps that
// from happening to the end of the transaction. ZF012 where the key is on another node, which is
// named, or the six are not distributed as by fence_distribute(). The commit is flushed.
Placement find_placement(const OwnTable& whole, const RecordName& name);

// Whether a call can serve the key here; true unless Citus has it on another node.
bool is_on_this_node(const RecordName& name);

// What a read of one key, or of all (nullptr), has to visit. None of it moves until the
// transaction ends. Only the coordinator visits other nodes, because a move locks it first: on a
// worker that is ZF012, or they are left out under run_command_on_all_nodes().
struct Reach {
  List* shards = NIL;  // of Placement, on this node
  List* nodes = NIL;   // of "host:port", for NodeRows
};
void add_reach(const OwnTable& whole, const RecordName* name, Reach* reach);
const OwnTable& shard_table(const OwnTable& whole, const Placement& placement);

// Changes whenever a shard comes to this node or leaves it.
uint64_t hash_local_placements();

// For a grant, mode or policy, which each node stores for itself: ZF012 if the keys are
// distributed, unless Citus runs the call as a command on its nodes.
void check_set_on_all_nodes();

}  // namespace fence

#endif
