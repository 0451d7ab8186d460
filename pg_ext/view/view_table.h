// The foreign tables behind the views. Each shows rows of one of Fence's own tables, and is
// searched through that table's primary key.
//
// A view of the table itself would take predicate locks, so a serializable reader could make a good
// append or claim fail. It would also need a security barrier, which join conditions do not pass.
// A function sees none of the query's conditions.
#ifndef FENCE_PG_EXT_VIEW_TABLE_H
#define FENCE_PG_EXT_VIEW_TABLE_H

#include <array>
#include <string_view>

#include "core/base/writer.h"
#include "pg_ext/table/relations.h"

extern "C" {
#include "access/xlog.h"
}

namespace fence {

// Column n, counted from 0, is bit n.
using ColumnSet = uint32_t;

// A row of a foreign table while it is being filled in. What it points to must last only until the
// next row, so it may be in the stored row or in the current memory context.
struct ViewRow {
  TupleTableSlot* stored;
  Datum* values;
  bool* nulls;       // all true at first
  ColumnSet needed;  // the query reads no other column
  void* memo;        // ViewTable::memo_size bytes, zero at first and kept for the whole query
  Snapshot snapshot = nullptr;  // that found the stored row

  bool needs(int column) const { return (needed >> column & 1) != 0; }
  void set(int column, Datum value) const {
    values[column] = value;
    nulls[column] = false;
  }
  void set_number(int column, int64_t number) const { set(column, Int64GetDatum(number)); }
  void set_fingerprint(int column, const WriterHash& hash) const {
    set(column, CStringGetTextDatum(fingerprint(hash).text));
  }
  // Leaves NULL for -1, which is how the tables store "none".
  void set_unless_negative(int column, int64_t number) const {
    values[column] = Int64GetDatum(number);
    nulls[column] = number < 0;
  }
};

struct ViewTable {
  const char* name = nullptr;  // of the foreign table, in schema fence_internal
  OwnTable Relations::*source = nullptr;
  const Oid* types = nullptr;
  int columns = 0;
  // The first so many columns are the first columns of the source's primary key. They are filled in
  // already, and conditions, joins and ORDER BY on them use the index.
  int key_columns = 0;
  // Whether the caller may see the rows with this value in the first column. No expression of the
  // query is evaluated on other rows.
  bool (*may_see)(std::string_view first) = nullptr;
  // Fills in the other columns. False: the row is not shown.
  bool (*fill)(const ViewRow& row) = nullptr;
  size_t memo_size = 0;

  // Optional: columns that are filled in only for rows that pass the query's other conditions.
  ColumnSet expensive = 0;
  void (*fill_expensive)(const ViewRow& row) = nullptr;
  // Optional: a number that the third key column exceeds in all rows of this name. A search for one
  // key starts there, and so skips deleted rows that VACUUM has not removed.
  int64_t (*find_start)(const RecordName& name, void* memo) = nullptr;
  // Leases and locks are shown as they are now, also to a transaction with an older snapshot.
  bool shows_latest = false;
  bool unlogged = false;
  // If Citus can distribute the source: a view in schema fence with the same column names.
  // Without one, only this node's shards are read.
  const char* on_other_nodes = nullptr;
  // The other tables that it reads with the query's snapshot.
  std::array<OwnTable Relations::*, 2> also_reads = {};
  // Optional: takes this one's place in a scan that has a condition on a key column. It shows the
  // same rows, from another source with the same key.
  const ViewTable* if_searched = nullptr;

  // A standby has no files of an unlogged table.
  bool is_absent() const { return unlogged && RecoveryInProgress(); }
  // No grant names the empty namespace, so only a reader of all namespaces may see it.
  bool shows_all() const { return may_see(""); }
};

namespace views {
ViewTable records();
ViewTable statuses();
ViewTable entries();
ViewTable values();
ViewTable leases();
ViewTable owners();
ViewTable waiters();
ViewTable history();
ViewTable expired_leases();
ViewTable delegations();
ViewTable namespaces();
ViewTable shards();
ViewTable executors();
}  // namespace views

// ZF012 if the foreign table is not one of those above, with their column types: a superuser can
// create others on the same server.
const ViewTable& view_table_of(Relation foreign_table);

}  // namespace fence

#endif
