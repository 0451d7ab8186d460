// The rows of a query that the Citus coordinator runs on other nodes. It connects as the caller, so
// each node applies its own privileges. Each has its own snapshot, taken when it is asked.
#ifndef FENCE_PG_EXT_NODE_ROWS_H
#define FENCE_PG_EXT_NODE_ROWS_H

#include "pg_ext/table/key_table.h"

namespace fence {

class NodeRows {
 public:
  // nodes: of a Reach. The rows stay in memory, under `parent`, until another query is read. The
  // same query is not sent twice in a row. ZF012 if a node fails.
  void read(const List* nodes, const char* query, TupleDesc columns, MemoryContext parent);
  // Node after node, each in the query's order. False at the end.
  bool next(Datum* values, bool* nulls);

 private:
  void add(const char* array);

  MemoryContext memory_ = nullptr;
  const char* query_ = "";
  TupleDesc columns_ = nullptr;
  List* rows_ = NIL;
  int position_ = 0;
};

}  // namespace fence

#endif
