// The campaigns that wait for each key: fence_internal.campaign. A place takes no lock, and nobody
// waits for the row of one. On a standby, every line is empty.
#ifndef FENCE_PG_EXT_LINE_H
#define FENCE_PG_EXT_LINE_H

#include "core/lease/campaign.h"
#include "pg_ext/table/relations.h"

namespace fence {

struct StoredPlace {
  TimestampTz since = 0;
  WriterHash writer{};
  int64_t silent_ms = 0;
  std::string_view label;  // in the row
  ItemPointerData row{};   // not valid: there is none
};
StoredPlace place_of(TupleTableSlot* row, TimestampTz now);

// Where a caller stands in the line.
struct Standing {
  int64_t ahead = 0;
  StoredPlace own;  // without its label
  bool empty = true;
};

// writer: of a campaign, or nobody's. arrival: a caller without a place is behind those who joined
// before then. free_ms: see core/lease/campaign.h.
Standing read_line(const RecordName& name, const WriterHash& writer, TimestampTz arrival,
                   int64_t free_ms);

// Joins the line, or shows that the caller is still there.
void keep_place(const RecordName& name, const WriterHash& writer, std::string_view label,
                const Standing& standing);

// Removes the writer's place, and returns whether it had one. With the free_ms of a key that the
// caller has taken, it also removes the passed waiters, which would count again.
bool leave_line(const RecordName& name, const WriterHash& writer, int64_t free_ms = still_held);

int64_t count_places(const RecordName& name, Snapshot snapshot);

void remove_expired_places(std::string_view ns);

}  // namespace fence

#endif
