// Fence's own sequences: what they give or are set to stays also where a transaction is rolled
// back.
#ifndef FENCE_PG_EXT_SEQUENCES_H
#define FENCE_PG_EXT_SEQUENCES_H

#include <cstdint>

#include "pg_ext/base/server.h"

namespace fence {

// What it gave or was set to last; 0: nothing yet.
int64_t last_value_of(Oid sequence);
void set_last_value(Oid sequence, int64_t value);

}  // namespace fence

#endif
