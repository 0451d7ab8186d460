// The view fence_protect_calls repeats the registry of protected tables as constants, so that a
// schema-only copy still knows how each table was protected. It exists only while one is.
// Both functions need main's write lock.
#ifndef FENCE_SQLITE_EXT_REGISTRY_VIEW_H
#define FENCE_SQLITE_EXT_REGISTRY_VIEW_H

#include "sqlite_ext/engine/call.h"

namespace fence {

// Makes the view from the registry.
void write_protect_calls(Call& call);

// Protects each table that the view lists.
void replay_protect_calls(Call& call);

}  // namespace fence

#endif
