// The foreign tables behind fence_leases, fence_candidates, delegations and fence_namespaces. Their
// columns are in the order of the views.
#include "pg_ext/call/arguments.h"
#include "pg_ext/delegation/delegation_call.h"
#include "pg_ext/delegation/delegation_store.h"
#include "pg_ext/delegation/home_store.h"
#include "pg_ext/lease/line.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/handover_store.h"
#include "pg_ext/state/lease_clock.h"
#include "pg_ext/state/lease_store.h"
#include "pg_ext/state/life.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/view/view_table.h"

namespace fence {

namespace {

enum LeaseColumn { lease_epoch = 2, lease_writer, lease_remaining, lease_waiters };
constexpr Oid lease_types[] = {TEXTOID, TEXTOID, INT8OID, TEXTOID, INT8OID, INT8OID};

// What is left of the row's lease, or 0 if its owner no longer has the key. known: the key's
// record, if the caller has read it.
int64_t find_remaining_ms(const ViewRow& row, const KeyLease& lease, const LeaseClock& clock,
                          const Record* known = nullptr) {
  const Record if_still_owner = {RecordState::live, lease.owner.epoch, lease.owner.writer};
  const int64_t remaining_ms = lease_remaining_ms(if_still_owner, lease, count_from_arrival(clock));
  if (remaining_ms == 0) {
    return 0;
  }
  // Acquirers also wait for the lease of an outdated claim.
  const Record record = known != nullptr
                            ? *known
                            : read_record(leading_name_of(row.stored), Reading::glance).ownership();
  return may_release_key(record, lease.owner) ? remaining_ms : 0;
}

bool fill_lease(const ViewRow& row) {
  const KeyLease lease = lease_of(row.stored).lease;
  const int64_t remaining_ms = find_remaining_ms(row, lease, try_begin_lease_clock());
  if (remaining_ms == 0) {
    return false;
  }
  row.set_number(lease_epoch, lease.owner.epoch);
  row.set_fingerprint(lease_writer, lease.owner.writer);
  row.set_number(lease_remaining, remaining_ms);
  if (row.needs(lease_waiters)) {
    const RecordName name = leading_name_of(row.stored);
    row.set_number(lease_waiters, find_holders(waiter_tag(name.hash), AccessExclusiveLock).count +
                                      count_places(name, row.snapshot));
  }
  return true;
}

enum CandidateColumn { candidate_position = 2, candidate_label, candidate_since, candidate_epoch };
constexpr Oid candidate_types[] = {TEXTOID, TEXTOID, INT8OID, TEXTOID, TIMESTAMPTZOID, INT8OID};

void set_label_and_since(const ViewRow& row, std::string_view label, TimestampTz since) {
  if (!label.empty()) {
    row.set(candidate_label, text_datum(label));
  }
  row.set(candidate_since, TimestampTzGetDatum(since));
}

// A new run of the clock restarts the leases of dead members too, and their fleet would leave
// shards to them. A live member that is not listed takes its key again. A standby has no clock.
bool is_restarted_member(const ViewRow& row, const KeyLease& lease, const LeaseClock& clock) {
  constexpr std::string_view prefix = "member/";
  return lease.run != clock.run && !RecoveryInProgress() &&
         leading_name_of(row.stored).key.substr(0, prefix.size()) == prefix;
}

bool fill_owner(const ViewRow& row, const KeyLease& lease, const Record* known) {
  const LeaseClock clock = try_begin_lease_clock();
  if (is_restarted_member(row, lease, clock) || find_remaining_ms(row, lease, clock, known) == 0) {
    return false;
  }
  row.set_number(candidate_position, 0);
  row.set_number(candidate_epoch, lease.owner.epoch);
  if (row.needs(candidate_label) || row.needs(candidate_since)) {
    const StoredHandover stored = read_handover(leading_name_of(row.stored));
    if (stored.handover.describes({RecordState::live, lease.owner.epoch})) {
      set_label_and_since(row, stored.handover.label.view(), stored.at);
    }
  }
  return true;
}

bool fill_owner_of_lease(const ViewRow& row) {
  return fill_owner(row, lease_of(row.stored).lease, nullptr);
}

bool fill_owner_of_record(const ViewRow& row) {
  const StoredRecord stored = record_of(row.stored);
  const Record record = stored.ownership();
  if (record.state != RecordState::live) {
    return false;
  }
  const StoredLease found = read_lease(leading_name_of(row.stored));
  return ItemPointerIsValid(&found.row) &&
         fill_owner(row, found.lease, stored.changing ? nullptr : &record);
}

ViewTable owners_from(OwnTable Relations::*source, bool (*fill)(const ViewRow&)) {
  ViewTable view = {"lease_owners", source, candidate_types, lengthof(candidate_types), 2,
                    may_read,       fill};
  view.shows_latest = true;
  view.on_other_nodes = "fence_candidates";  // which brings their waiters along
  return view;
}

// The view numbers the positions.
bool fill_waiter(const ViewRow& row) {
  const StoredPlace place = place_of(row.stored, GetCurrentTimestamp());
  set_label_and_since(row, place.label, place.since);
  return place_counts(place.silent_ms, still_held);
}

enum LockColumn { lock_holder = 2, lock_token, lock_remaining, lock_recalled, lock_recovery };
constexpr Oid lock_types[] = {TEXTOID, TEXTOID, TEXTOID, TEXTOID, INT8OID, BOOLOID, BOOLOID};

// memo: the Life, which costs more than a row. Its incarnation is 0 until it was read.
bool fill_delegation(const ViewRow& row) {
  const Delegation one = delegation_of(row.stored).delegation;
  if (one.released) {
    return false;
  }
  auto* life = static_cast<Life*>(row.memo);
  if (life->incarnation == 0) {
    *life = find_life();
  }
  const Moment moment = moment_of(bytes_of(row.values[0]), *life);
  row.set_fingerprint(lock_holder, one.holder);
  row.set(lock_token, text_datum(spell_token(one.token()).view()));
  row.set_number(lock_remaining, end_of(one, moment) - moment.now_ms);
  row.set(lock_recalled, BoolGetDatum(one.recalled_ms != 0));
  row.set(lock_recovery, BoolGetDatum(one.recovery));
  return is_held(one, moment);
}

// The same columns as fence_internal.namespace has.
constexpr Oid namespace_types[] = {TEXTOID, TEXTOID, BOOLOID, TEXTOID, INT8OID};

bool fill_namespace(const ViewRow& row) {
  for (int i = 1; i < namespace_columns; ++i) {
    row.values[i] = row.stored->tts_values[i];
    row.nulls[i] = row.stored->tts_isnull[i];
  }
  return true;
}

}  // namespace

ViewTable views::leases() {
  ViewTable view = {"leases", &Relations::lease, lease_types, lengthof(lease_types),
                    2,        may_read,          fill_lease};
  view.shows_latest = true;
  view.on_other_nodes = "fence_leases";
  return view;
}

// A scan of the leases reads every version that an old snapshot keeps, so a search goes through the
// records, which no renewal changes. But all records may be far more than all leases.
ViewTable views::owners() {
  static const ViewTable by_record = owners_from(&Relations::record, fill_owner_of_record);
  ViewTable view = owners_from(&Relations::lease, fill_owner_of_lease);
  view.if_searched = &by_record;
  return view;
}

ViewTable views::waiters() {
  ViewTable view = {
      "lease_waiters", &Relations::campaign, candidate_types, lengthof(candidate_types), 2,
      may_read,        fill_waiter};
  view.shows_latest = view.unlogged = true;
  return view;
}

ViewTable views::delegations() {
  ViewTable view = {
      "held_delegations", &Relations::delegation, lock_types,  lengthof(lock_types), 2,
      may_read,           fill_delegation,        sizeof(Life)};
  view.shows_latest = view.unlogged = true;
  return view;
}

ViewTable views::namespaces() {
  return {"namespaces", &Relations::ns, namespace_types, namespace_columns, 1,
          may_read,     fill_namespace};
}

}  // namespace fence
