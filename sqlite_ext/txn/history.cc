#include "sqlite_ext/txn/history.h"

#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/state/history_store.h"
#include "sqlite_ext/state/lease_store.h"

namespace fence {

namespace {

// A lease that is damaged, or whose clock is, counts as none: a claim is the way to end it.
bool read_own_lease(Connection* connection, const LogName& name, const LogState& log,
                    Maybe<KeyLease>* lease, LeaseClock* clock, Failure* failure) noexcept {
  Failure unread;
  lease->known = read_key_lease(connection, name, log, lease, &unread) && lease->known &&
                 lease->value.owner.epoch == log.record.epoch &&
                 read_lease_clock(connection, clock, &unread);
  if (unread.failed() && unread.code() == Code::none) {
    *failure = unread;  // an error of SQLite
  }
  return !failure->failed();
}

bool record(Connection* connection, const LogName& name, const LogState& log, Ending ending,
            const Successor& next, Failure* failure) noexcept {
  Maybe<KeyLease> lease;
  LeaseClock clock;
  if (!read_own_lease(connection, name, log, &lease, &clock, failure) ||
      (!lease.known && ending != Ending::depose)) {
    return !failure->failed();
  }
  Maybe<Handover> handover;
  if (!read_handover(connection, name, &handover, failure)) {
    return false;
  }
  const Maybe<EndedOwnership> ended =
      end_of(log.ownership(), lease.known ? lease.value : KeyLease(), handover.value, clock,
             now_ms(), ending);
  if (!ended.known) {
    return true;
  }
  return waits_for_successor(ended.value, ending) && !next.epoch.known
             ? keep_release(connection, name, ended.value, failure)
             : add_history(connection, name, ended.value, next, failure);
}

}  // namespace

bool record_end(Connection* connection, const LogName& name, const LogState& log, Ending ending,
                Failure* failure) noexcept {
  return record(connection, name, log, ending, {}, failure);
}

bool record_takeover(Connection* connection, const OwnerCall& call, std::string_view label,
                     const LogState& log, Failure* failure) noexcept {
  if (!log.stored || !log.may_add_history) {
    return true;
  }
  const Successor next = {call.claimant.epoch, label};
  const Record before = log.ownership();
  if (before.state != RecordState::live) {
    return add_kept_release(connection, call.name, before, next, failure);
  }
  // A release in this transaction has left the record as it was.
  const int64_t* released = connection->transaction.releases.find(call.name.ns, call.name.key);
  if (released != nullptr && *released == before.epoch) {
    return record(connection, call.name, log, Ending::release, next, failure);
  }
  return before.writer == call.claimant.writer ||
         record(connection, call.name, log, Ending::takeover, next, failure);
}

// A kept release cannot wait any longer, because its epoch can be claimed again.
bool record_reset(Connection* connection, const LogName& name, const LogState& log,
                  Failure* failure) noexcept {
  return add_kept_release(connection, name, log.ownership(), {}, failure) &&
         record(connection, name, log, Ending::depose, {}, failure);
}

}  // namespace fence
