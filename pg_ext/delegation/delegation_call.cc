#include "pg_ext/delegation/delegation_call.h"

#include "core/base/argument.h"
#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/delegation/delegation_store.h"
#include "pg_ext/delegation/home_store.h"
#include "pg_ext/state/life.h"

extern "C" {
#include "access/transam.h"
}

namespace fence {

WriterHash read_holder(const Arguments& arguments, int argument) {
  return arguments.writer(argument, reasons::bad_holder);
}

Holding read_holding(const Arguments& arguments, const WriterHash& holder, int argument) {
  Holding holding;
  holding.holder = holder;
  holding.sound = !arguments.is_null(argument) &&
                  parse_token(bytes_of(arguments.datum(argument)), &holding.token);
  return holding;
}

namespace {

// Refuses where this version cannot go by what is stored.
const Home& sound_home(const RecordName& name) {
  const Home& home = home_now();
  if (home.fault != nullptr) {
    raise_error(about(name, *home.fault));
  }
  return home;
}

}  // namespace

void check_arbiter(const RecordName& name, const Requester& requester) {
  const Home& home = sound_home(name);
  const std::string_view arbiter = home_of(home.membership.homes, name.ns, name.key);
  const Reason* reason = judge_request(home.membership, home.name, arbiter, requester);
  if (reason != nullptr) {
    Refusal refusal = about(name, *reason, home.membership.epoch);
    refusal.of_delegation = true;
    if (reason == &reasons::not_home) {
      refusal.home = arbiter;
    }
    raise_error(refusal);
  }
}

bool is_home_of(const RecordName& name) {
  const Home& home = sound_home(name);
  return home_of(home.membership.homes, name.ns, name.key) == home.name;
}

// Without an active membership nothing counts, and no token is of epoch 0.
Moment moment_of(std::string_view scope, const Life& life) {
  const Membership& membership = home_now().membership;
  Moment moment;
  moment.reign.epoch = membership.active ? membership.epoch : 0;
  moment.reign.incarnation = life.incarnation;
  moment.patience = {settings.recall_grace, settings.lease_skew};
  moment.effects = find_scope(scope).effects;
  moment.now_ms = boottime_ms();
  return moment;
}

Refusal lock_refusal(const RecordName& name, const Reason& reason, const Delegation& stored,
                     const Holding* by) {
  Refusal refusal = about(name, reason);
  refusal.of_delegation = true;
  if (stored.exists) {
    refusal.stored_token = stored.token();
    refusal.stored_writer = stored.holder;
  }
  if (by != nullptr) {
    refusal.asserted_writer = by->holder;
    if (by->sound) {
      refusal.asserted_token = by->token;
    }
  }
  return refusal;
}

namespace {

LockJudgement judge_delegation(const RecordName& name, const Holding& by) {
  const StoredDelegation stored = read_delegation(name);
  const Reason* reason = judge_holder(stored.delegation, by, moment_of(name.ns, find_life()));
  return {reason == nullptr ? Refusal() : lock_refusal(name, *reason, stored.delegation, &by),
          stored.acquired};
}

LockJudgement judge_token(const RecordName& name, const Holding& by) {
  const StoredFloor stored = read_floor(name);
  const Reason* reason =
      judge_accepted(stored.floor, by, moment_of(name.ns, find_life()).reign.epoch);
  return {reason == nullptr ? Refusal() : floor_refusal(name, *reason, stored.floor, by),
          stored.acquired};
}

}  // namespace

LockJudgement judge_stored_lock(const RecordName& name, const Holding& by) {
  return is_home_of(name) ? judge_delegation(name, by) : judge_token(name, by);
}

// 64-bit numbers: those of the snapshot are cut to 32. One that is still to come is of another
// server, from which a restore brought it: all snapshots here are younger.
bool is_fresh_enough(uint64_t acquired) {
  if (!IsolationUsesXactSnapshot() || !layer(Layer::snapshot_check)) {
    return true;
  }
  Snapshot snapshot = GetTransactionSnapshot();
  const uint64_t next = U64FromFullTransactionId(ReadNextFullTransactionId());
  uint64_t oldest_open = (next & ~uint64_t{UINT32_MAX}) | snapshot->xmin;
  if (oldest_open > next) {
    oldest_open -= uint64_t{1} << 32;
  }
  return acquired < oldest_open || acquired >= next ||
         !XidInMVCCSnapshot(static_cast<TransactionId>(acquired), snapshot);
}

}  // namespace fence
