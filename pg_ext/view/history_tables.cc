// The foreign tables behind fence_history: the stored rows, and the expired leases and releases
// that nobody has followed. Both have the columns of fence_internal.history.
#include <algorithm>

#include "pg_ext/state/lease_clock.h"
#include "pg_ext/state/lease_store.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/history.h"
#include "pg_ext/view/view_table.h"

namespace fence {

namespace {

namespace column = history_column;

constexpr Oid types[column::count] = {TEXTOID, TEXTOID, INT8OID,        TIMESTAMPTZOID, TEXTOID,
                                      INT8OID, TEXTOID, TIMESTAMPTZOID, INT8OID,        INT8OID,
                                      INT8OID, INT8OID, TEXTOID,        TEXTOID,        INT8OID};

bool fill_stored(const ViewRow& row) {
  for (int i = column::at; i < column::count; ++i) {
    row.values[i] = row.stored->tts_values[i];
    row.nulls[i] = row.stored->tts_isnull[i];
  }
  return number_at(row.stored, column::seq) > kept_seq;
}

bool fill_released(const ViewRow& row, const RecordName& name, const Record& record) {
  const StoredHandover last = read_handover(name);
  return last.keeps_history && last.handover.describes(record) &&
         read_kept_history(name, record.epoch, row.values, row.nulls);
}

// No lease expires by a standby's clock.
bool fill_expired(const ViewRow& row, const RecordName& name, const Record& record) {
  const KeyLease seen = lease_of(row.stored).lease;
  const Record owner = {RecordState::live, seen.owner.epoch, seen.owner.writer};
  const LeaseClock clock = count_from_arrival(try_begin_lease_clock());
  if (lease_remaining_ms(owner, seen, clock) > 0 || !may_release_key(record, seen.owner)) {
    return false;
  }
  // A slow query must not take a lease that was renewed since its snapshot for an expired one.
  const KeyLease lease = read_lease(name).lease;
  const Maybe<OldOwner> old =
      describe_end(owner, lease, read_handover(name), clock, Ending::takeover);
  if (!old.known || old.value.ended.cause != Cause::expired) {
    return false;
  }
  put_old_owner(old.value, row.values, row.nulls);
  const int64_t end_ms = std::max(lease_end_ms(owner, lease, clock).value, int64_t{0});
  row.set(column::at, TimestampTzGetDatum(GetCurrentTimestamp() - (clock.now_ms - end_ms) * 1000));
  return true;
}

// From the key's lease, which a release leaves in place.
bool fill_unstored(const ViewRow& row) {
  const RecordName name = leading_name_of(row.stored);
  const Record record = read_record(name, Reading::glance).ownership();
  return record.state == RecordState::live ? fill_expired(row, name, record)
                                           : fill_released(row, name, record);
}

}  // namespace

ViewTable views::history() {
  ViewTable view = {"stored_history", &Relations::history, types, column::count, 3,
                    may_read,         fill_stored};
  view.shows_latest = true;  // or a takeover would remove the unstored row and show no other
  return view;
}

ViewTable views::expired_leases() {
  ViewTable view = {"expired_leases", &Relations::lease, types, column::count, 2,
                    may_read,         fill_unstored};
  view.shows_latest = true;
  view.on_other_nodes = "fence_history";  // which brings their stored rows along
  return view;
}

}  // namespace fence
