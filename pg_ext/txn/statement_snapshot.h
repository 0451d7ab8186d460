// What the statement that makes a call can still do after it.
#ifndef FENCE_PG_EXT_STATEMENT_SNAPSHOT_H
#define FENCE_PG_EXT_STATEMENT_SNAPSHOT_H

#include "pg_ext/base/server.h"

namespace fence {

// False only if the client's statement is the call itself, with at most built-in functions that
// take its result apart. True for a call from a function, a trigger or a query on a table.
bool may_read_after(FunctionCallInfo call);

// For a lock. False only if the client's statement is a SELECT that makes the call itself, and has
// no volatile or user-defined function except Fence's locks and reads. It may scan tables, because
// its snapshot is older than the lock.
bool may_use_key(FunctionCallInfo call);

}  // namespace fence

#endif
