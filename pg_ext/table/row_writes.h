// Writes to Fence's own tables. They bypass the executor, and with it the guard triggers. What
// other tools rely on in an INSERT, UPDATE or DELETE is provided here: docs/operations/tools.md
// lists it.
#ifndef FENCE_PG_EXT_ROW_WRITES_H
#define FENCE_PG_EXT_ROW_WRITES_H

#include "pg_ext/table/relations.h"

extern "C" {
#include "utils/reltrigger.h"
}

namespace fence {

// Adds a row, with its index entries. nulls may be nullptr. What was added is seen by the next
// command.
void insert_row(Relation table, Datum* values, bool* nulls);

// The same, or puts it in the place of the row at replaced, where that is valid. For tables and
// keys that the caller has locked against other writers.
void store_row(Relation table, const ItemPointerData& replaced, Datum* values, bool* nulls);

// The same for many rows of one table: its indexes are opened once. What was stored is seen after
// end().
class RowWriter {
 public:
  explicit RowWriter(const OwnTable& own);
  void store(const ItemPointerData& replaced, Datum* values, bool* nulls);
  void remove(const ItemPointerData& row);
  void end();

 private:
  Relation table_;
  ResultRelInfo* indexes_;
};

// Puts another row of the same key in the place of one that a scan of this transaction sees. Waits
// for a transaction that has touched it; false if that has replaced or removed it.
bool replace_row(Relation table, const ItemPointerData& row, Datum* values, bool* nulls,
                 ItemPointer new_place = nullptr);
// The same, but false at once if another transaction that is still open has touched it.
bool try_replace_row(Relation table, const ItemPointerData& row, Datum* values, bool* nulls);

// Removes a row that a scan of this transaction sees, unless another transaction that is
// still open has touched it: then false, at once. True where it is gone already.
bool remove_row(Relation table, const ItemPointerData& row);

// Locks such a row as FOR UPDATE SKIP LOCKED does.
bool try_lock_row(Relation table, ItemPointerData row);

// Whether a tool has put an AFTER ROW trigger on the table. Fence's own are BEFORE triggers.
inline bool has_row_triggers(Relation table) {
  const TriggerDesc* all = table->trigdesc;
  return all != nullptr &&
         (all->trig_insert_after_row || all->trig_update_after_row || all->trig_delete_after_row);
}

// Fires those triggers for one row that has been written and indexed. `before` is invalid for an
// insert, `after` for a delete. The functions above call it themselves.
void fire_row_triggers(Relation table, ItemPointerData before, ItemPointerData after);

}  // namespace fence

#endif
