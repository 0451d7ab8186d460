// Row security on the table of entries. Only the server's planner knows what its policies mean, so
// an INSERT of the caller's is prepared by SPI and begun. It is never run: it would wait for rows
// of others, and fail with 40001 where the snapshot is older than they are.
#ifndef FENCE_PG_EXT_ROW_SECURITY_H
#define FENCE_PG_EXT_ROW_SECURITY_H

#include "pg_ext/base/server.h"

namespace fence {

// Where policies bind the caller: 42501 unless the server would let him INSERT this row, or what
// else a policy raises. values: of all columns, none NULL. Policies see the caller's snapshot.
void check_policies(const Datum* values);

}  // namespace fence

#endif
