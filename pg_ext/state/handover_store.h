// The latest handover of each key: fence_internal.handover.
#ifndef FENCE_PG_EXT_HANDOVER_STORE_H
#define FENCE_PG_EXT_HANDOVER_STORE_H

#include "core/lease/handover.h"
#include "pg_ext/table/relations.h"

namespace fence {

struct StoredHandover {
  Handover handover;
  TimestampTz at = 0;
  ItemPointerData row{};  // not valid: the key has none
  // A release has kept a row of history. Stored as an empty label, so that the next owner need not
  // look for one, and any library's next handover unsets it.
  bool keeps_history = false;
};

// What is committed now, or this transaction's own, whatever the snapshot.
StoredHandover read_handover(const RecordName& name);

// A row of the table, as a scan found it.
StoredHandover handover_of(TupleTableSlot* row);

// The caller holds Exclusive on the key, and has read `last` under it.
void write_takeover(const RecordName& name, const StoredHandover& last, int64_t epoch,
                    std::string_view label);
void write_release(const RecordName& name, const StoredHandover& last, int64_t epoch,
                   bool keeps_history);
void remove_handover(const RecordName& name);

}  // namespace fence

#endif
