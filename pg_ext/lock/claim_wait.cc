#include "pg_ext/lock/claim_wait.h"

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/lock/watchdog.h"

extern "C" {
#include "storage/lmgr.h"
}

namespace fence {

namespace {

int time_left(int64_t deadline) { return static_cast<int>(Max(deadline - monotonic_ms(), 1)); }

// Whether the error is a deadlock whose cycle includes another session's wait for the key's queue.
// That session needs the key's holder too, so the deadlock would outlast this one. Only the error's
// detail shows the cycle, and its first line is this session's own wait.
bool is_deadlock_of_later_waiter(const ErrorData& error, const RecordName& name) {
  const char* others = error.detail == nullptr ? nullptr : strchr(error.detail, '\n');
  if (error.sqlerrcode != ERRCODE_T_R_DEADLOCK_DETECTED || others == nullptr) {
    return false;
  }
  const LOCKTAG queue = queue_tag(name.hash);
  StringInfoData described;
  initStringInfo(&described);
  DescribeLockTag(&described, &queue);
  const bool found = strstr(others, described.data) != nullptr;
  pfree(described.data);
  return found;
}

// As try_hold_lock_for(), but after a later waiter's deadlock it returns false, provided that
// may_repeat() agrees. The failed wait has already rolled back its subtransaction.
bool try_hold_as_waiter(const LOCKTAG& tag, LOCKMODE mode, const RecordName& name, int64_t deadline,
                        const Recheck& may_repeat) {
  MemoryContext memory = CurrentMemoryContext;
  volatile bool held = false;
  PG_TRY();
  { held = try_hold_lock_for(tag, mode, time_left(deadline)); }
  PG_CATCH();
  {
    MemoryContextSwitchTo(memory);
    ErrorData* error = CopyErrorData();
    FlushErrorState();
    if (!is_deadlock_of_later_waiter(*error, name) || !may_repeat()) {
      ReThrowError(error);
    }
    FreeErrorData(error);
  }
  PG_END_TRY();
  return held;
}

// The claimant's deadline rises if it takes another key. So from shortly before that deadline, the
// wait ends now and then to read it again.
bool wait_in_slices(const LOCKTAG& opener, const RecordName& name, int64_t deadline) {
  const int64_t slice_ms = settings.evict_after / 2;
  if (LockTimeout > 0) {
    deadline = Min(deadline, monotonic_ms() + LockTimeout);
  }
  bool held = false;
  do {
    const int64_t next = Max(read_claimants_deadline() - slice_ms, monotonic_ms() + slice_ms);
    const int64_t until = layer(Layer::latest_deadline) ? Min(next, deadline) : deadline;
    held = try_hold_as_waiter(opener, ShareLock, name, until,
                              [] { return postpone_deadlock_check(); });
  } while (!held && monotonic_ms() < deadline);
  return held;
}

// Unlike the key's own lock, this tag never passes to another claimant while it is waited for.
void wait_for_opener(const RecordName& name, const VirtualTransactionId& id, Waiting waiting,
                     int64_t deadline) {
  const LOCKTAG tag = opener_tag(name.hash, id);
  watch_claimant(name, id, waiting);
  PG_TRY();
  {
    if (waiting != Waiting::acquire) {
      read_claimants_deadline();
      hold_lock_for(tag, ShareLock, time_left(deadline));
      let_go(tag, ShareLock);
    } else if (wait_in_slices(tag, name, deadline)) {
      let_go(tag, ShareLock);
    }
  }
  PG_FINALLY();
  { unwatch_claimant(); }
  PG_END_TRY();
}

bool is_held_by_another(const LOCKTAG& tag) {
  if (!try_hold_lock(tag, ShareLock)) {
    return true;
  }
  let_go(tag, ShareLock);
  return false;
}

void check_waited(int64_t waited_ms, int64_t bound_ms) {
  // In the server's words: it bounds this wait as any other.
  if (LockTimeout > 0 && waited_ms >= LockTimeout) {
    ereport(ERROR,
            (errcode(ERRCODE_LOCK_NOT_AVAILABLE), errmsg("canceling statement due to lock timeout"),
             errcontext("while waiting for another claim of the key to finish")));
  }
  if (waited_ms > bound_ms) {
    raise_claim_busy(bound_ms);
  }
}

// Only an idle session shows since when it has waited for its client. One that waits within a
// statement or pipeline is watched, until it is due or makes progress.
bool watch_until_due(IdleWatch* watch, const VirtualTransactionId& id) {
  bool due = watch->is_due(id);
  const int64_t since = watch->since();
  while (!due && since != 0 && watch->since() == since && !compat::find_state(id).is_idle) {
    nap();
    due = watch->is_due(id);
  }
  return due;
}

// honoured_until() for callers that poll. It only decides how long they wait, so it may be a
// little old. Whoever terminates a session reads the deadline again.
int64_t recently_honoured_until(const VirtualTransactionId& id) {
  constexpr int64_t reused_for_ms = 250;
  static struct {
    VirtualTransactionId id;
    int64_t until;
    int64_t read_at;
  } last = {};
  const int64_t now = monotonic_ms();
  if (!VirtualTransactionIdEquals(id, last.id) || now - last.read_at >= reused_for_ms) {
    last = {id, honoured_until(id), now};
  }
  return last.until;
}

bool evict_if_due(IdleWatch* watch, const RecordName& name, const VirtualTransactionId& id) {
  return watch->is_due(id) && layer(Layer::ends_idle) &&
         monotonic_ms() >= recently_honoured_until(id) && monotonic_ms() >= honoured_until(id) &&
         watch->end_holder(name);
}

// A commit cannot wait in slices, because it cannot begin the subtransaction that would catch their
// timeouts. If it may have to evict a claimant that has a deadline, it polls instead, unless that
// claimant is blocked and so may be in a deadlock with it.
bool must_poll(const VirtualTransactionId& id, Waiting waiting, int64_t deadline) {
  if (waiting == Waiting::acquire || waiting == Waiting::rival || is_blocked(id)) {
    return false;
  }
  const int64_t until = recently_honoured_until(id);
  return until > 0 && until < deadline && layer(Layer::latest_deadline);
}

// Takes a lock that claimants of the key hold. It always polls for one that has no opener tag,
// which is alone in its transaction, and so cannot be part of a deadlock.
bool hold_behind_claims(const LOCKTAG& tag, LOCKMODE mode, const RecordName& name, Waiting waiting,
                        int64_t deadline, const Recheck& recheck) {
  const int64_t begin = monotonic_ms();
  const bool gives_up = waiting == Waiting::acquire || waiting == Waiting::campaign;
  bool evicted = false;
  IdleWatch watch;
  while (!try_hold_lock(tag, mode)) {
    const Holders holders = find_holders(claim_queue_tag(name.hash), ExclusiveLock);
    const VirtualTransactionId id = holders.ids[0];
    pfree(holders.ids);
    if ((layer(Layer::stale_first) && !recheck()) || (gives_up && monotonic_ms() >= deadline)) {
      return false;
    }
    if (waiting == Waiting::campaign) {
      // This watch outlasts the call, because a claimant in an unfinished pipeline does not show
      // since when it has been idle.
      static IdleWatch between_polls;
      evicted = evicted || (holders.count > 0 && evict_if_due(&between_polls, name, id));
      if (!evicted && holders.count > 0) {
        return false;
      }
      nap();
      continue;
    }
    check_waited(monotonic_ms() - begin, gives_up ? INT64_MAX : deadline - begin);
    if (holders.count > 0 && is_held_by_another(opener_tag(name.hash, id)) &&
        !must_poll(id, waiting, deadline)) {
      wait_for_opener(name, id, waiting, deadline);
      continue;
    }
    if (holders.count > 0) {
      evict_if_due(&watch, name, id);
    }
    nap();
  }
  return true;
}

// The caller has Share on the gate, which keeps an open claim from getting ahead in the key's
// queue, where nobody would watch it. It is released here, also by an error that a savepoint
// catches.
void hold_key_behind_gate(uint64_t hash, LOCKMODE mode, int timeout_ms) {
  hand_to_savepoint(gate_tag(hash), ShareLock);
  hold_lock_for(key_tag(hash), mode, timeout_ms);
  let_go_in_savepoint(gate_tag(hash), ShareLock);
}

}  // namespace

int64_t claim_deadline() { return monotonic_ms() + settings.evict_after + settings.commit_wait; }

bool enter_claim_queue(const RecordName& name, Waiting waiting, int64_t deadline,
                       const Recheck& recheck) {
  return hold_behind_claims(claim_queue_tag(name.hash), ExclusiveLock, name, waiting, deadline,
                            recheck);
}

bool enter_wait_queue(const RecordName& name, int64_t deadline) {
  const LOCKTAG queue = queue_tag(name.hash);
  bool lost_place = false;
  const auto rejoin = [&] {
    lost_place = true;
    return true;
  };
  // Only once, because two members of a deadlock could each take it for the other's.
  return try_hold_as_waiter(queue, ExclusiveLock, name, deadline, rejoin) ||
         (lost_place && try_hold_lock_for(queue, ExclusiveLock, time_left(deadline)));
}

bool has_open_claim(uint64_t hash) { return is_held_by_another(gate_tag(hash)); }

bool has_honoured_claim(uint64_t hash) {
  if (!has_open_claim(hash)) {
    return false;
  }
  const Holders holders = find_holders(claim_queue_tag(hash), ExclusiveLock);
  const bool honoured =
      holders.count > 0 && monotonic_ms() < recently_honoured_until(holders.ids[0]);
  pfree(holders.ids);
  return honoured;
}

bool evict_paused_claim(const RecordName& name, int64_t deadline) {
  const Holders holders = find_holders(claim_queue_tag(name.hash), ExclusiveLock);
  const VirtualTransactionId id = holders.ids[0];
  pfree(holders.ids);
  const auto is_open = [&] {
    return holders.count > 0 && is_held_by_another(opener_tag(name.hash, id));
  };
  IdleWatch watch;
  const bool evicted = is_open() && may_terminate(id) && watch_until_due(&watch, id) &&
                       evict_if_due(&watch, name, id);
  while (evicted && is_open() && monotonic_ms() < deadline) {
    nap();
  }
  return !is_open();
}

void show_row_claim(uint64_t hash) {
  hold_lock_in_savepoint(claim_queue_tag(hash), ExclusiveLock);
  hold_lock_in_savepoint(opener_tag(hash, compat::own_transaction()), ExclusiveLock);
  hold_lock_in_savepoint(gate_tag(hash), ExclusiveLock);
}

bool wait_for_open_claims(const RecordName& name, int64_t deadline, const Recheck& recheck,
                          Waiting waiting) {
  if (!hold_behind_claims(gate_tag(name.hash), ShareLock, name, waiting, deadline, recheck)) {
    return false;
  }
  let_go(gate_tag(name.hash), ShareLock);
  return true;
}

bool has_brief_claim(uint64_t hash) {
  Holders claimants = find_holders(key_tag(hash), RowShareLock);
  keep_holders(&claimants, [&](const VirtualTransactionId& id) {
    return !is_held_by_another(opener_tag(hash, id));
  });
  pfree(claimants.ids);
  return claimants.count > 0;
}

bool wait_for_lone_claim(uint64_t hash) {
  if (!try_hold_lock(gate_tag(hash), ShareLock)) {
    return false;
  }
  hold_key_behind_gate(hash, ShareLock, settings.commit_wait);
  let_go(key_tag(hash), ShareLock);
  return true;
}

void hold_key_for_commit(const RecordName& name, LOCKMODE mode, int64_t deadline,
                         const Recheck& recheck) {
  hold_behind_claims(gate_tag(name.hash), ShareLock, name, Waiting::writer, deadline, recheck);
  hold_key_behind_gate(name.hash, mode, time_left(deadline));
}

}  // namespace fence
