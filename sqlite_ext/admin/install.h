// What the calls that create or mend Fence's schema share.
#ifndef FENCE_SQLITE_EXT_INSTALL_H
#define FENCE_SQLITE_EXT_INSTALL_H

#include "sqlite_ext/engine/call.h"

namespace fence {

// Fails with ZF012 inside a statement that writes in autocommit mode, where nothing could undo a
// half-made schema.
void check_may_change_schema(Call& call);

// Creates the marker table again, behind the triggers.
void make_marker(Call& call);

// Does what fence_install does, but only in a schema-only copy. It needs main's write lock.
void complete_copy(Call& call);

// Creates again those of Fence's triggers, indexes and views that differ, and the marker. It needs
// main's write lock, and returns their number. It fails with ZF012 if Fence is not installed or a
// name is taken, and with ZF020 if tables are missing.
int repair_schema(Call& call);

// Protects the tables again that a migration tool has rebuilt without Fence. It does not wait for a
// lock, and leaves all other damage for fence_doctor to report.
void repair_at_load(Connection* connection);

}  // namespace fence

#endif
