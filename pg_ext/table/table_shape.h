// What each of Fence's own tables must look like, and what somebody has made of it. The
// functions write rows past the executor: a constraint, an index or a child table that
// they do not know would be passed by, or filled wrong.
#ifndef FENCE_PG_EXT_TABLE_SHAPE_H
#define FENCE_PG_EXT_TABLE_SHAPE_H

#include "core/base/refusal.h"
#include "pg_ext/base/server.h"

namespace fence {

struct ColumnShape {
  Oid type;
  bool nullable = false;
};

// The columns of an index, in their order; 0: no more.
struct IndexShape {
  const char* name;
  AttrNumber columns[4];
};

struct TableShape {
  const char* name;
  const ColumnShape* columns;
  int count;
  IndexShape key;     // unique
  IndexShape second;  // one more that is scanned; no name: there is none
};

namespace shapes {
extern const TableShape record;
extern const TableShape entry;
extern const TableShape trim_mark;
extern const TableShape value;
extern const TableShape ns;
extern const TableShape access;
extern const TableShape lineage;
extern const TableShape install;
extern const TableShape term;
extern const TableShape protected_table;
extern const TableShape protected_setting;
extern const TableShape shard_space;
extern const TableShape shard;
extern const TableShape executor;
extern const TableShape home;
extern const TableShape incarnation;
extern const TableShape life;
extern const TableShape delegation;
extern const TableShape external_scope;
extern const TableShape token_floor;
extern const TableShape request;
extern const TableShape lease;
extern const TableShape policy;
extern const TableShape handover;
extern const TableShape campaign;
extern const TableShape history;
}  // namespace shapes

// Where the rows of a table are, if not in it.
enum class Spread : unsigned char { none, partitions, nodes };

// One of them, by number.
struct OwnTable {
  const TableShape* shape = nullptr;
  Oid table = InvalidOid;
  Oid key = InvalidOid;
  Oid second = InvalidOid;
  Spread spread = Spread::none;
  uint64_t placement = 0;      // of a shard of Citus, in the upper 48 bits: another after each move
  bool is_partition = false;   // of the entries
  mutable uint64_t sound = 0;  // it was found without fault as of that many changes
  mutable TransactionId altered_by = InvalidTransactionId;  // wrote its row in pg_class
};

// ZF012: why Fence cannot use an open table of its own, or no reason. Rules, row security and
// triggers are no fault: see entry_writer.cc and row_writes.h.
Refusal find_fault(Relation table, const OwnTable& own);

}  // namespace fence

#endif
