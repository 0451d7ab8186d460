// What fence_install makes in a file, as SQL.
#ifndef FENCE_SQLITE_EXT_INSTALL_H
#define FENCE_SQLITE_EXT_INSTALL_H

#include "sqlite_ext/base/sqlite.h"

namespace fence {

struct Connection;
class Failure;

// Runs SQL as Fence's own.
bool run_script(Connection* connection, const char* script, Failure* failure) noexcept;

// The marker, made anew behind the triggers.
bool make_marker(Connection* connection, Failure* failure) noexcept;

// Switches DEFENSIVE on where loading withheld it because the marker stood wrong.
void return_defensive(Connection* connection) noexcept;

}  // namespace fence

#endif
