#include "sqlite_ext/txn/history.h"

#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/state/history_store.h"
#include "sqlite_ext/state/lease_store.h"
#include "sqlite_ext/txn/transaction.h"

namespace fence {

namespace {

struct OwnLease {
  bool exists = false;
  KeyLease lease;
  LeaseClock clock;
};

// A lease that is damaged, or whose clock is, counts as none: a claim is the way to end it.
OwnLease read_own_lease(Call& call, const LogName& name, const LogState& log) {
  Attempt attempt(call);
  const Maybe<KeyLease> lease = read_key_lease(attempt, name, log);
  const bool is_own = lease.known && lease.value.owner.epoch == log.record.epoch;
  const LeaseClock clock = is_own ? read_lease_clock(attempt) : LeaseClock();
  if (attempt.failure().code() == Code::none) {
    call.adopt(attempt);  // An error of SQLite says nothing about the lease.
  }
  return is_own && attempt.ok() ? OwnLease{true, lease.value, clock} : OwnLease();
}

void record(Call& call, const LogName& name, const LogState& log, Ending ending,
            const Successor& next) {
  const OwnLease own = read_own_lease(call, name, log);
  if (!own.exists && ending != Ending::depose) {
    return;
  }
  const Maybe<Handover> handover = read_handover(call, name);
  const Maybe<EndedOwnership> ended =
      end_of(log.ownership(), own.lease, handover.value, own.clock, now_ms(), ending);
  if (!ended.known) {
    return;
  }
  if (waits_for_successor(ended.value, ending) && !next.epoch.known) {
    keep_release(call, name, ended.value);
  } else {
    add_history(call, name, ended.value, next);
  }
}

}  // namespace

void record_end(Call& call, const LogName& name, const LogState& log, Ending ending) {
  record(call, name, log, ending, {});
}

void record_takeover(Call& call, const OwnerCall& caller, std::string_view label,
                     const LogState& log) {
  if (!log.stored || !log.may_add_history) {
    return;
  }
  const LogName& name = caller.name;
  const Successor next = {caller.claimant.epoch, label};
  const Record before = log.ownership();
  if (before.state != RecordState::live) {
    return add_kept_release(call, name, before, next);
  }
  // A release in this transaction has left the record as it was.
  const int64_t* released = call.transaction().releases.find(name.ns, name.key);
  if (released != nullptr && *released == before.epoch) {
    record(call, name, log, Ending::release, next);
  } else if (before.writer != caller.claimant.writer) {
    record(call, name, log, Ending::takeover, next);
  }
}

// A kept release cannot wait any longer, because its epoch can be claimed again.
void record_reset(Call& call, const LogName& name, const LogState& log) {
  add_kept_release(call, name, log.ownership(), {});
  record(call, name, log, Ending::depose, {});
}

}  // namespace fence
