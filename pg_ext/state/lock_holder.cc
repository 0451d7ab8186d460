#include "pg_ext/state/lock_holder.h"

#include "core/base/layer.h"
#include "pg_ext/state/delegation_call.h"
#include "pg_ext/state/floor_store.h"

extern "C" {
#include "access/transam.h"
}

namespace fence {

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
