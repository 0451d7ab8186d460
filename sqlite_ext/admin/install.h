// What fence_install makes in a file, as SQL.
#ifndef FENCE_SQLITE_EXT_INSTALL_H
#define FENCE_SQLITE_EXT_INSTALL_H

#include "sqlite_ext/base/sqlite.h"

namespace fence {

struct Connection;
struct WriteProgress;
class Failure;

// Runs SQL as Fence's own.
bool run_script(Connection* connection, const char* script, Failure* failure) noexcept;

// ZF012 inside a statement that writes in autocommit, where nothing could undo a half-made schema.
bool check_may_change_schema(Connection* connection, Failure* failure) noexcept;

// The marker, made anew behind the triggers.
bool make_marker(Connection* connection, Failure* failure) noexcept;

// What fence_install does, but only in a schema-only copy. Under main's write lock.
bool complete_copy(Connection* connection, WriteProgress* progress, Failure* failure) noexcept;

// What fence_repair does under main's write lock. Adds the objects that it made to *count.
bool repair_locked(Connection* connection, int* count, WriteProgress* progress,
                   Failure* failure) noexcept;

// Protects the tables again that a migration tool has rebuilt without Fence. It does not wait for a
// lock, and leaves all other damage for fence_doctor to report.
void repair_at_load(Connection* connection) noexcept;

}  // namespace fence

#endif
