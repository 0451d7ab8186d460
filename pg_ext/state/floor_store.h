// The highest tokens of keys whose home is another database: fence_internal.token_floor.
#ifndef FENCE_PG_EXT_FLOOR_STORE_H
#define FENCE_PG_EXT_FLOOR_STORE_H

#include "core/delegation/delegation.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"

namespace fence {

struct StoredFloor {
  TokenFloor floor;
  uint64_t acquired = 0;  // full number of the transaction that accepted it
  ItemPointerData row{};
};

// What is committed now, whatever the snapshot.
StoredFloor read_floor(const RecordName& name);

// Under Exclusive of the key.
void write_floor(const RecordName& name, const StoredFloor& stored);

Refusal floor_refusal(const RecordName& name, const Reason& reason, const TokenFloor& floor,
                      const Holding& by);

}  // namespace fence

#endif
