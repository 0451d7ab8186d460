#include "pg_ext/engine/claim_wait.h"

#include <signal.h>

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/base/settings.h"

extern "C" {
#include "storage/ipc.h"
#include "utils/timeout.h"
#include "utils/timestamp.h"
#include "utils/wait_event.h"
}

namespace fence {

namespace {

constexpr int tick_ms = 10;
constexpr int ticks_per_writer_check = 2;
constexpr int ticks_per_claim_check = 10;
// A blocked claimant gets time to end an idle session that blocks it.
constexpr int blocked_margin_ms = 200;

// The claimant that this session is waiting for in the lock manager. A lock wait returns to its
// caller only when it is granted, so the claimant is watched from a timer's signal handler, which
// may read shared memory but must neither allocate nor lock.
struct Watched {
  VirtualTransactionId id{};
  PGPROC* process = nullptr;
  Waiting waiting = Waiting::writer;
  bool may_end = false;
  IdleWatch idle;
  int ticks = 0;
  volatile sig_atomic_t ended = 0;  // its process ID, once it was signalled
};
Watched watched;

void on_tick() {
  if (proc_exit_inprogress || watched.ended != 0 ||
      compat::transaction_of(watched.process) != watched.id.localTransactionId) {
    return;
  }
  const int pid = watched.process->pid;
  const auto blocked_since =
      static_cast<TimestampTz>(pg_atomic_read_u64(&watched.process->waitStart));
  const bool stuck = blocked_since != 0 && watched.waiting == Waiting::rival &&
                     layer(Layer::ends_blocked) &&
                     TimestampDifferenceExceeds(blocked_since, GetCurrentTimestamp(),
                                                settings.evict_after + blocked_margin_ms);
  const bool idle = watched.idle.is_due(watched.id, watched.process) && layer(Layer::ends_idle);
  if ((idle || stuck) && watched.may_end && pid != 0 && kill(pid, SIGTERM) == 0) {
    watched.ended = pid;
    return;
  }
  // The server checks once, after deadlock_timeout, and whoever finds the cycle is its victim.
  const int period =
      watched.waiting == Waiting::writer ? ticks_per_writer_check : ticks_per_claim_check;
  if (++watched.ticks % period == 0 && blocked_since != 0 && layer(Layer::early_deadlock)) {
    CheckDeadLockAlert();
  }
}

void log_ended() {
  if (watched.ended != 0) {
    ereport(
        LOG,
        (errmsg("fence terminated process %d because its uncommitted claim blocked another session",
                static_cast<int>(watched.ended)),
         errhidestmt(true), errhidecontext(true)));
  }
}

int time_left(int64_t deadline) { return static_cast<int>(Max(deadline - monotonic_ms(), 1)); }

// Unlike the key's own lock, this tag never passes to another claimant while it is waited for.
void wait_for_opener(const LOCKTAG& tag, const VirtualTransactionId& id, Waiting waiting,
                     int64_t deadline) {
  static const TimeoutId timer = RegisterTimeout(USER_TIMEOUT, on_tick);
  PGPROC* process = compat::process_of(id);
  if (process == nullptr) {
    return;
  }
  watched = {id, process, waiting, superuser() || !is_superusers(id), {}};
  enable_timeout_every(timer, TimestampTzPlusMilliseconds(GetCurrentTimestamp(), tick_ms), tick_ms);
  PG_TRY();
  {
    if (waiting != Waiting::acquire) {
      hold_lock_for(tag, ShareLock, time_left(deadline));
      let_go(tag, ShareLock);
    } else if (try_hold_lock_for(tag, ShareLock, time_left(deadline))) {
      let_go(tag, ShareLock);
    }
  }
  PG_FINALLY();
  { disable_timeout(timer, false); }
  PG_END_TRY();
  log_ended();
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

// Takes a lock that claimants of the key hold. Only one that has no opener tag is polled for: it is
// alone in its transaction, so it cannot be part of a deadlock.
bool hold_behind_claims(const LOCKTAG& tag, LOCKMODE mode, uint64_t hash, Waiting waiting,
                        int64_t deadline, const Recheck& recheck) {
  const int64_t begin = monotonic_ms();
  IdleWatch watch;
  while (!try_hold_lock(tag, mode)) {
    const Holders holders = find_holders(claim_queue_tag(hash), ExclusiveLock);
    const VirtualTransactionId id = holders.ids[0];
    pfree(holders.ids);
    if ((layer(Layer::stale_first) && !recheck()) ||
        (waiting == Waiting::acquire && monotonic_ms() >= deadline)) {
      return false;
    }
    check_waited(monotonic_ms() - begin,
                 waiting == Waiting::acquire ? INT64_MAX : deadline - begin);
    if (holders.count > 0 && is_held_by_another(opener_tag(hash, id))) {
      wait_for_opener(opener_tag(hash, id), id, waiting, deadline);
      continue;
    }
    if (holders.count > 0 && watch.is_due(id)) {
      end_idle_holder(id);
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

bool enter_claim_queue(uint64_t hash, Waiting waiting, int64_t deadline, const Recheck& recheck) {
  return hold_behind_claims(claim_queue_tag(hash), ExclusiveLock, hash, waiting, deadline, recheck);
}

bool has_open_claim(uint64_t hash) { return is_held_by_another(gate_tag(hash)); }

bool wait_for_open_claims(uint64_t hash, int64_t deadline, const Recheck& recheck,
                          Waiting waiting) {
  if (!hold_behind_claims(gate_tag(hash), ShareLock, hash, waiting, deadline, recheck)) {
    return false;
  }
  let_go(gate_tag(hash), ShareLock);
  return true;
}

bool wait_for_lone_claim(uint64_t hash) {
  if (!try_hold_lock(gate_tag(hash), ShareLock)) {
    return false;
  }
  hold_key_behind_gate(hash, ShareLock, settings.commit_wait);
  let_go(key_tag(hash), ShareLock);
  return true;
}

void hold_key_for_commit(uint64_t hash, LOCKMODE mode, int64_t deadline, const Recheck& recheck) {
  hold_behind_claims(gate_tag(hash), ShareLock, hash, Waiting::writer, deadline, recheck);
  hold_key_behind_gate(hash, mode, time_left(deadline));
}

}  // namespace fence
