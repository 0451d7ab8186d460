// The view fence_protect_calls repeats the registry of protected tables as constants, so that a
// schema-only copy still knows how each table was protected. It exists only while one is.
#ifndef FENCE_SQLITE_EXT_REGISTRY_VIEW_H
#define FENCE_SQLITE_EXT_REGISTRY_VIEW_H

#include "sqlite_ext/txn/write_scope.h"

namespace fence {

// Makes the view from the registry. Under main's write lock.
bool write_protect_calls(Connection* connection, Failure* failure) noexcept;

// Protects each table that the view lists. Under main's write lock.
bool replay_protect_calls(Connection* connection, WriteProgress* progress,
                          Failure* failure) noexcept;

}  // namespace fence

#endif
