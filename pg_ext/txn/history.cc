#include "pg_ext/txn/history.h"

#include "pg_ext/base/settings.h"
#include "pg_ext/state/lease_clock.h"
#include "pg_ext/state/lease_store.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/row_place.h"
#include "pg_ext/txn/lease_changes.h"

namespace fence {

namespace {

bool keeps_history() { return settings.history_rows > 0; }

// A release is stored by the commit, so one earlier in this transaction is not in the record yet.
// Nothing if the owner only raises its epoch.
Maybe<Ending> ending_by(const Claimant& next, const RecordName& name, const Record& owner) {
  if (is_released_here(name, owner.epoch)) {
    return Ending::release;
  }
  return next.writer == owner.writer ? Maybe<Ending>() : Ending::takeover;
}

// By the clock of readers, because noting its start would take a lock. A renewal that the commit
// would store counts as the lease.
Maybe<OldOwner> describe_end_now(const RecordName& name, const Record& owner, const KeyLease& lease,
                                 const StoredHandover& handover, Ending ending) {
  const int64_t renewal_ms = pending_renewal_ms(name);
  if (ending != Ending::depose && renewal_ms == 0 && !lease_end_ms(owner, lease, {}).known) {
    return {};  // as end_of() would say, but without the cost of the clocks
  }
  const LeaseClock clock = count_from_arrival(find_lease_clock());
  return describe_end(owner, renewal_ms > 0 ? extend_lease(owner, lease, renewal_ms, clock) : lease,
                      handover, clock, ending);
}

void add_if_kept(const RecordName& name, const Record& owner, const StoredHandover& handover,
                 const Recorder& by) {
  if (handover.keeps_history && handover.handover.describes(owner)) {
    add_kept_history(name, owner.epoch, by);
  }
}

}  // namespace

Maybe<OldOwner> describe_end(const Record& record, const KeyLease& lease,
                             const StoredHandover& handover, const LeaseClock& clock,
                             Ending ending) {
  const Maybe<EndedOwnership> ended =
      end_of(record, lease, handover.handover, clock, GetCurrentTimestamp() / 1000, ending);
  return ended.known ? OldOwner{ended.value, handover.at} : Maybe<OldOwner>();
}

void HistoryWriter::take(const RecordName& name, const StoredRecord& record, const KeyLease& lease,
                         const StoredHandover& handover, const Claimant& next,
                         std::string_view label) const {
  if (!keeps_history()) {
    return;
  }
  const Record owner = record.ownership();
  if (owner.state != RecordState::live) {
    add_if_kept(name, owner, handover, recorder(next.epoch, label));
  } else if (const Maybe<Ending> ending = ending_by(next, name, owner); ending.known) {
    if (const auto old = describe_end_now(name, owner, lease, handover, ending.value); old.known) {
      add_history(name, old.value, recorder(next.epoch, label));
    }
  }
}

void HistoryWriter::claim(const RecordName& name, const StoredRecord& record,
                          const Claimant& next) const {
  if (!record.lives || !keeps_history()) {
    return;
  }
  const Record owner = record.ownership();
  const bool live = owner.state == RecordState::live;
  if (live && !ending_by(next, name, owner).known) {
    return;
  }
  // Only a lease or a kept release gives a row, and most keys that are claimed never had a lease.
  const OwnTable& source = live ? relations().lease : relations().history;
  if (!may_have_row(table_of(source, name), name) && pending_renewal_ms(name) == 0) {
    return;
  }
  const KeyLease lease = live ? read_lease(name).lease : KeyLease();
  take(name, record, lease, read_handover(name), next, {});
}

bool HistoryWriter::end(const RecordName& name, const StoredRecord& record,
                        const StoredHandover& handover, Ending ending) const {
  if (!keeps_history()) {
    return false;
  }
  const Record owner = record.ownership();
  if (owner.state != RecordState::live) {
    add_if_kept(name, owner, handover, recorder());  // fence_reset, which removes the handover
    return false;
  }
  const Maybe<OldOwner> old =
      describe_end_now(name, owner, read_lease(name).lease, handover, ending);
  if (old.known && waits_for_successor(old.value.ended, ending)) {
    return keep_for_successor(name, old.value);
  }
  if (old.known) {
    add_history(name, old.value, recorder());
  }
  return false;
}

}  // namespace fence
