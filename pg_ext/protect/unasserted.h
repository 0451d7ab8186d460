// Which protected tables this transaction has overridden, and which it has written in mode warn.
// ROLLBACK TO undoes both. A partitioned table is known by its root.
#ifndef FENCE_PG_EXT_UNASSERTED_H
#define FENCE_PG_EXT_UNASSERTED_H

#include "pg_ext/base/server.h"

namespace fence {

// Call it before watch_transactions(). The server calls the youngest callback first, so warned_at
// then moves only after the commit has passed its check.
void watch_unasserted_writes();

void begin_override(Oid table);
// Only while the current role has the owner's privileges. A SECURITY DEFINER function that calls
// fence_override must not open the table to its caller.
bool is_overridden(Oid table);

// Has the commit set the table's warned_at. Returns true for the transaction's first such write.
bool note_warned_write(Oid table);

}  // namespace fence

#endif
