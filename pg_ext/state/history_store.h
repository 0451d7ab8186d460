// The ended ownerships of each key: fence_internal.history. The caller holds Exclusive on the key.
// Nothing here waits for a row.
#ifndef FENCE_PG_EXT_HISTORY_STORE_H
#define FENCE_PG_EXT_HISTORY_STORE_H

#include "core/lease/history.h"
#include "pg_ext/table/relations.h"

namespace fence {

// In the order of the table (sql/pg/state/history.sql) and of the view.
namespace history_column {
enum : int {
  ns,
  key,
  seq,
  at,
  cause,
  epoch,
  label,
  since,
  held_ms,
  lease_ms,
  silent_ms,
  next_epoch,
  next_label,
  role,
  evicted,
  count
};
static_assert(count == history_columns, "as many as the table has");
}  // namespace history_column

// The row in which a release waits for the key's next owner.
constexpr int64_t kept_seq = 0;

struct OldOwner {
  EndedOwnership ended;
  TimestampTz since = 0;  // ended.since_ms, as exact as fence_candidates shows it
};

// The call that writes a row.
struct Recorder {
  Oid role = InvalidOid;
  int64_t evicted = 0;
  Maybe<int64_t> next_epoch = {};
  std::string_view next_label = {};
};

// Sets the columns from `cause` to `silent_ms`.
void put_old_owner(const OldOwner& owner, Datum* values, bool* nulls);

// Adds the key's next row, and removes those of its kind beyond fence.history_rows.
void add_history(const RecordName& name, const OldOwner& owner, const Recorder& by);

// Stores the row kept_seq. False if another session has locked an earlier one.
bool keep_for_successor(const RecordName& name, const OldOwner& owner);
// As add_history(), from the row kept_seq if that is of this epoch.
void add_kept_history(const RecordName& name, int64_t epoch, const Recorder& by);
// Sets the columns from `at` to `silent_ms` from that row, or returns false. It needs no lock on
// the key, and also works on a standby.
bool read_kept_history(const RecordName& name, int64_t epoch, Datum* values, bool* nulls);

void remove_history(const RecordName& name);

}  // namespace fence

#endif
