// The latest handover of each key: fence_internal.handover. In a schema older than format 3 nothing
// is found or stored.
#ifndef FENCE_PG_EXT_HANDOVER_STORE_H
#define FENCE_PG_EXT_HANDOVER_STORE_H

#include "core/lease/handover.h"
#include "pg_ext/table/relations.h"

namespace fence {

struct StoredHandover {
  Handover handover;
  TimestampTz at = 0;
  ItemPointerData row{};  // not valid: the key has none
};

// What is committed now, or this transaction's own, whatever the snapshot.
StoredHandover read_handover(const RecordName& name);

// A row of the table, as a scan found it.
StoredHandover handover_of(TupleTableSlot* row);

// The caller holds Exclusive on the key.
void write_handover(const RecordName& name, int64_t epoch, bool released, std::string_view label);
void remove_handover(const RecordName& name);

}  // namespace fence

#endif
