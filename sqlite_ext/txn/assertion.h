// What all calls have in common that say under which ownership a transaction writes.
#ifndef FENCE_SQLITE_EXT_ASSERTION_H
#define FENCE_SQLITE_EXT_ASSERTION_H

#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

// ZF012 where no transaction is open. Fence has a say in it from here on.
bool enter_block(Connection* connection, Failure* failure) noexcept;

// Ends a call that has failed: what says that somebody else is the owner dooms the transaction.
void fail_assertion(sqlite3_context* context, Connection* connection,
                    const Failure& failure) noexcept;

}  // namespace fence

#endif
