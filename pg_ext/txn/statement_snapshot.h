// Whether the statement that makes a call can still read tables after it.
#ifndef FENCE_PG_EXT_STATEMENT_SNAPSHOT_H
#define FENCE_PG_EXT_STATEMENT_SNAPSHOT_H

#include "pg_ext/base/server.h"

namespace fence {

// False only if the client's statement is the call itself, with at most built-in functions that
// take its result apart. True for a call from a function, a trigger or a query on a table.
bool may_read_after(FunctionCallInfo call);

}  // namespace fence

#endif
