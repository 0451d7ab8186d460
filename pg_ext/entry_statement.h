// Stores an entry by an INSERT of the caller's own, for whom the table of entries has row
// security: only the server's planner knows what its policies mean.
#ifndef FENCE_PG_EXT_ENTRY_STATEMENT_H
#define FENCE_PG_EXT_ENTRY_STATEMENT_H

#include "pg_ext/entry_table.h"

namespace fence {

// Whether policies of that table bind the caller. 42501 where they would and row_security is off.
bool has_row_security(Relation table);

// values: of all columns. Returns whether a row was added: none is where another has its key.
// 42501 where the caller lacks the right, or a policy refuses.
bool insert_by_statement(Datum* values);

// For the guard of the table: is this the row that the statement above brings? True once.
bool admit_announced_entry(Relation table, TupleTableSlot* row);

}  // namespace fence

#endif
