#include "pg_ext/lock/watchdog.h"

#include <signal.h>

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/base/settings.h"

extern "C" {
#include "storage/ipc.h"
#include "utils/timeout.h"
}

namespace fence {

namespace {

constexpr int claimant_tick_ms = 10;
constexpr int owner_tick_ms = 100;
// Whoever finds a deadlock is its victim, and that should be the old owner.
constexpr int writer_deadlock_ms = 20;
constexpr int claim_deadlock_ms = 100;
// A blocked claimant gets time to end an idle session that blocks it.
constexpr int blocked_margin_ms = 200;

// The timer's signal handler changes these, so other code touches them only in with_timer_off().
// The handler may read shared memory, but must not allocate, lock or log.
struct Watched {
  VirtualTransactionId id{};
  const PGPROC* process = nullptr;  // nullptr once it has ended or was signalled
  char* key = nullptr;              // for the log, in TopMemoryContext
  int pid = 0;
  IdleWatch idle;
  Eviction eviction;                                    // not logged yet, if it has a pid
  SubTransactionId added_in = InvalidSubTransactionId;  // invalid once the takeover has committed
};

struct {
  Watched watched;
  Waiting waiting = Waiting::writer;
  int64_t spared_until = 0;  // see clock.h
  // A claimant that has worked since then may have taken another key, with a later deadline.
  int64_t read_at = INT64_MAX;
  TimestampTz blocked_since = 0;
  int64_t blocked_seen_ms = 0;
  int64_t next_check_ms = 0;  // after blocked_seen_ms
  bool check_was_postponed = false;
} claimant;

// With more than these, the rest are found by the new owner's next assertion or batch renewal. The
// last place is for one check of each of the rest.
constexpr int most_owners = 16;
Watched owners[most_owners + 1];
int owner_count = 0;

TimeoutId timer = MAX_TIMEOUTS;
emit_log_hook_type next_log_hook = nullptr;

TimestampTz lock_wait_start(const PGPROC* process) {
  return static_cast<TimestampTz>(pg_atomic_read_u64(&const_cast<PGPROC*>(process)->waitStart));
}

bool is_open(Watched* one) {
  if (one->process != nullptr &&
      (compat::transaction_of(one->process) != one->id.localTransactionId ||
       one->process->pid != one->pid)) {
    one->process = nullptr;
  }
  return one->process != nullptr;
}

void evict(Watched* one, int64_t waited_ms, bool blocked) {
  if (kill(one->pid, SIGTERM) == 0) {
    one->eviction = {one->pid, waited_ms, blocked};
  }
  one->process = nullptr;
}

// The server checks once, after deadlock_timeout. A check locks the whole lock table, so each wait
// of the claimant gets an early one and then ever rarer ones.
void check_deadlock_if_due(TimestampTz blocked_since) {
  if (blocked_since != claimant.blocked_since) {
    claimant.blocked_since = blocked_since;
    claimant.blocked_seen_ms = monotonic_ms();
    claimant.check_was_postponed = false;
    claimant.next_check_ms =
        claimant.waiting == Waiting::writer ? writer_deadlock_ms : claim_deadlock_ms;
  }
  if (blocked_since != 0 && monotonic_ms() - claimant.blocked_seen_ms >= claimant.next_check_ms) {
    claimant.next_check_ms *= 2;
    CheckDeadLockAlert();
  }
}

void check_claimant() {
  Watched* one = &claimant.watched;
  const TimestampTz blocked_since = lock_wait_start(one->process);
  const int64_t blocked_ms =
      blocked_since == 0 ? 0
                         : TimestampDifferenceMilliseconds(blocked_since, GetCurrentTimestamp());
  const bool stuck = blocked_ms > settings.evict_after + blocked_margin_ms &&
                     claimant.waiting == Waiting::rival && layer(Layer::ends_blocked);
  const bool idle = one->idle.is_due(one->id, one->process) && layer(Layer::ends_idle) &&
                    (one->idle.since() < claimant.read_at || !layer(Layer::latest_deadline));
  if ((idle || stuck) && monotonic_ms() >= claimant.spared_until) {
    evict(one, stuck ? blocked_ms : one->idle.idle_ms(), stuck);
  } else if (layer(Layer::early_deadlock)) {
    check_deadlock_if_due(blocked_since);
  }
}

bool check_owner(Watched* one) {
  if (is_open(one) && one->idle.is_due(one->id, one->process)) {
    evict(one, one->idle.idle_ms(), false);
  }
  return one->process != nullptr;
}

// Each tick asks for the next, because a handler cannot stop a periodic timer, and an idle session
// runs nothing else.
void on_tick() {
  if (proc_exit_inprogress) {
    return;
  }
  if (is_open(&claimant.watched)) {
    check_claimant();
  }
  bool any_owner = false;
  for (int i = 0; i < owner_count; ++i) {
    any_owner = check_owner(&owners[i]) || any_owner;
  }
  if (claimant.watched.process != nullptr) {
    enable_timeout_after(timer, claimant_tick_ms);
  } else if (any_owner) {
    enable_timeout_after(timer, owner_tick_ms);
  }
}

// An error that reaches the session's main loop stops all timers. If the transaction block has
// failed before, no transaction callback follows. But the recovery always resets ErrorContext, and
// then the loop resets MessageContext. A callback cannot register again with the context that is
// being reset, so this one alternates between the two.
MemoryContextCallback restart = {};

void restart_after_errors();

void on_next_message(void*) {
  restart.func = nullptr;
  disable_timeout(timer, false);
  on_tick();
  restart_after_errors();
}

void on_error_flushed(void*) {
  restart.func = on_next_message;
  MemoryContextRegisterResetCallback(MessageContext, &restart);
}

void restart_after_errors() {
  if (restart.func == nullptr && owner_count > 0 && MessageContext != nullptr &&
      layer(Layer::watch_restarts)) {
    restart.func = on_error_flushed;
    MemoryContextRegisterResetCallback(ErrorContext, &restart);
  }
}

// Before 19, log_lock_waits logs that a lock wait is still waiting whenever a signal wakes it, and
// so at each tick. Only the line that it would log without the timer is kept.
void drop_repeated_wait_line(ErrorData* line) {
  static TimestampTz logged_wait = 0;
  constexpr std::string_view still_waiting = "process %d still waiting for ";
  if (line->message_id != nullptr && (claimant.watched.key != nullptr || owner_count > 0) &&
      strncmp(line->message_id, still_waiting.data(), still_waiting.size()) == 0) {
    const TimestampTz wait = lock_wait_start(MyProc);  // 0: it was granted just now
    if (wait == 0 || wait == logged_wait ||
        !TimestampDifferenceExceeds(wait, GetCurrentTimestamp(), DeadlockTimeout)) {
      line->output_to_server = false;
      return;
    }
    logged_wait = wait;
  }
  if (next_log_hook != nullptr) {
    next_log_hook(line);
  }
}

// Logs the eviction, if there was one.
void forget(Watched* one) {
  const Watched gone = *one;
  *one = {};
  if (gone.eviction.pid != 0) {
    log_eviction(gone.eviction, gone.key);
  }
  if (gone.key != nullptr) {
    pfree(gone.key);
  }
}

void forget_ended_owners() {
  for (int left = owner_count; left > 0; --left) {
    Watched* one = &owners[left - 1];
    if (one->process == nullptr) {
      forget(one);
      *one = owners[--owner_count];
    }
  }
}

template <typename Change>
void with_timer_off(Change change) {
  if (timer == MAX_TIMEOUTS) {
    timer = RegisterTimeout(USER_TIMEOUT, on_tick);
    if (PG_VERSION_NUM < 190000) {  // 19 logs only one line, which may come early and must be kept
      next_log_hook = emit_log_hook;
      emit_log_hook = drop_repeated_wait_line;
    }
    on_proc_exit([](int, Datum) { forget_ended_owners(); }, 0);
  }
  disable_timeout(timer, false);
  change();
  for (int i = 0; i < owner_count; ++i) {
    check_owner(&owners[i]);
  }
  forget_ended_owners();
  on_tick();  // a session that comes here often would never get a tick
  restart_after_errors();
}

Watched begin_watching(const RecordName& name, const VirtualTransactionId& id) {
  Watched one;
  one.id = id;
  one.key = describe_for_log(name, TopMemoryContext);
  one.process = find_process(id);
  one.pid = one.process == nullptr ? 0 : one.process->pid;
  one.process = one.pid == 0 ? nullptr : one.process;  // kill(0) would signal this session
  return one;
}

void add_owner(const RecordName& name, const VirtualTransactionId& id, SubTransactionId added_in) {
  for (int i = 0; i < owner_count; ++i) {
    if (VirtualTransactionIdEquals(owners[i].id, id)) {
      owners[i].added_in = Min(owners[i].added_in, added_in);
      return;
    }
  }
  if (!may_terminate(id)) {
    return;
  }
  Watched* one = &owners[owner_count];
  *one = begin_watching(name, id);
  one->added_in = added_in;
  if (check_owner(one) && owner_count < most_owners) {
    ++owner_count;
  } else {
    forget(one);
  }
}

}  // namespace

void watch_claimant(const RecordName& name, const VirtualTransactionId& id, Waiting waiting) {
  with_timer_off([&] { claimant = {begin_watching(name, id), waiting, INT64_MAX}; });
}

int64_t read_claimants_deadline() {
  const VirtualTransactionId id = claimant.watched.id;
  const int64_t now = monotonic_ms();
  const int64_t spared_until = !may_terminate(id)                   ? INT64_MAX
                               : claimant.waiting == Waiting::rival ? 0
                                                                    : honoured_until(id);
  with_timer_off([&] {
    claimant.spared_until = spared_until;
    // Only an acquire reads it again. The others must still evict a claim at a chosen epoch.
    claimant.read_at = spared_until > 0 || claimant.waiting == Waiting::acquire ? now : INT64_MAX;
  });
  return spared_until;
}

bool postpone_deadlock_check() {
  bool is_first_time = false;
  with_timer_off([&] {
    is_first_time = !claimant.check_was_postponed;
    claimant.check_was_postponed = true;
    claimant.next_check_ms =
        monotonic_ms() - claimant.blocked_seen_ms + DeadlockTimeout + claim_deadlock_ms;
  });
  return is_first_time;
}

bool is_blocked(const VirtualTransactionId& id) {
  const PGPROC* process = find_process(id);
  return process != nullptr && lock_wait_start(process) != 0;
}

void unwatch_claimant() {
  with_timer_off([] {
    if (claimant.watched.eviction.pid != 0) {
      note_eviction();
    }
    forget(&claimant.watched);
  });
}

void watch_earlier_owners(const RecordName& name, const Holders& earlier, TakeoverState takeover) {
  if (earlier.count == 0 || !layer(Layer::watches_earlier)) {
    return;
  }
  const SubTransactionId added_in = takeover == TakeoverState::uncommitted
                                        ? GetCurrentSubTransactionId()
                                        : InvalidSubTransactionId;
  with_timer_off([&] {
    for (int i = 0; i < earlier.count; ++i) {
      add_owner(name, earlier.ids[i], added_in);
    }
  });
}

void watchdog_commit() {
  if (owner_count > 0) {
    with_timer_off([] {
      for (int i = 0; i < owner_count; ++i) {
        owners[i].added_in = InvalidSubTransactionId;
      }
    });
  }
}

void watchdog_rollback(SubTransactionId savepoint) {
  if (owner_count > 0) {
    with_timer_off([&] {
      for (int i = 0; i < owner_count; ++i) {
        owners[i].process = owners[i].added_in >= savepoint ? nullptr : owners[i].process;
      }
    });
  }
}

}  // namespace fence
