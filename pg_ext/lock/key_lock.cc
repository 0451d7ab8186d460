#include "pg_ext/lock/key_lock.h"

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/lock/claim_wait.h"

extern "C" {
#include "catalog/pg_inherits.h"
#include "pgstat.h"
#include "storage/latch.h"
#include "storage/lmgr.h"
#include "utils/guc.h"
#include "utils/syscache.h"
#include "utils/timeout.h"
#include "utils/wait_event.h"
}

namespace fence {

namespace {

constexpr int nap_ms = 2;
constexpr int patience_ms = 100;
constexpr int most_queued_ms = 800;

// The lock of a whole transaction: the one of a savepoint would go with it.
LockAcquireResult acquire(const LOCKTAG& tag, LOCKMODE mode, bool dont_wait) {
  ResourceOwner outer = CurrentResourceOwner;
  CurrentResourceOwner = TopTransactionResourceOwner;
  const LockAcquireResult result = LockAcquire(&tag, mode, false, dont_wait);
  CurrentResourceOwner = outer;
  return result;
}

// What is said where a wait ends by its own bound, and not by the session's lock_timeout.
struct Explanation {
  void (*give)(const Refusal* refusal);
  const Refusal* refusal;
};

void explain(void* argument) {
  const auto* explanation = static_cast<const Explanation*>(argument);
  explanation->give(explanation->refusal);
}

// The server's own text speaks of lock_timeout only.
void explain_wait(const Refusal*) {
  errcontext("while waiting for a claim of the key to finish (fence.commit_wait is %d ms)",
             settings.commit_wait);
}

void replace_timeout(const Refusal* refusal) {
  if (geterrcode() == ERRCODE_LOCK_NOT_AVAILABLE) {
    amend_error(*refusal);
  }
}

void explain_busy_table(const Refusal*) {
  if (geterrcode() == ERRCODE_LOCK_NOT_AVAILABLE) {
    errhint(
        "repeat the call when the transactions that use the table have ended, or raise "
        "lock_timeout to wait longer");
  }
}

// Runs acquire under a lock_timeout of at most timeout_ms. By the server's own timeout,
// which reports 55P03; the nested level takes the setting back, also when the wait ends in
// an error.
template <typename Acquire>
void with_timeout(int timeout_ms, Explanation explanation, Acquire acquire_lock) {
  const int level = NewGUCNestLevel();
  const bool ours = LockTimeout == 0 || timeout_ms < LockTimeout;
  ErrorContextCallback context = {error_context_stack, explain, &explanation};
  if (ours || explanation.refusal == nullptr) {
    error_context_stack = &context;
  }
  if (ours) {
    char text[16];
    snprintf(text, sizeof text, "%d", timeout_ms);
    set_config_option("lock_timeout", text, PGC_USERSET, PGC_S_SESSION, GUC_ACTION_SAVE, true, 0,
                      false);
  }
  acquire_lock();
  error_context_stack = context.previous;
  AtEOXact_GUC(true, level);
}

// A lock wait can only time out by an error, which needs a subtransaction to be caught. Returns the
// error, or nullptr.
template <typename Acquire>
ErrorData* catch_error(Acquire acquire_lock) {
  MemoryContext memory = CurrentMemoryContext;
  ResourceOwner owner = CurrentResourceOwner;
  ErrorData* volatile error = nullptr;
  BeginInternalSubTransaction(nullptr);
  MemoryContextSwitchTo(memory);  // The subtransaction's own would outlast it, once it is used.
  PG_TRY();
  {
    acquire_lock();
    CHECK_FOR_INTERRUPTS();  // the timer may have fired just as the lock was granted
    ReleaseCurrentSubTransaction();
  }
  PG_CATCH();
  {
    MemoryContextSwitchTo(memory);
    error = CopyErrorData();
    FlushErrorState();
    RollbackAndReleaseCurrentSubTransaction();
  }
  PG_END_TRY();
  MemoryContextSwitchTo(memory);
  CurrentResourceOwner = owner;
  return error;
}

}  // namespace

void hold_lock(const LOCKTAG& tag, LOCKMODE mode) { acquire(tag, mode, false); }

bool try_hold_lock(const LOCKTAG& tag, LOCKMODE mode) {
  return acquire(tag, mode, true) != LOCKACQUIRE_NOT_AVAIL;
}

void hold_lock_for(const LOCKTAG& tag, LOCKMODE mode, int timeout_ms) {
  if (try_hold_lock(tag, mode)) {
    return;
  }
  with_timeout(timeout_ms, {explain_wait, nullptr}, [&] { acquire(tag, mode, false); });
}

bool try_hold_lock_for(const LOCKTAG& tag, LOCKMODE mode, int timeout_ms) {
  const bool ours = LockTimeout == 0 || timeout_ms < LockTimeout;
  const bool statement_is_timed = get_timeout_active(STATEMENT_TIMEOUT);
  ErrorData* error = catch_error([&] { hold_lock_for(tag, mode, Max(timeout_ms, 1)); });
  const bool held = compat::holds_lock(tag, mode);
  if (error != nullptr && !(ours && error->sqlerrcode == ERRCODE_LOCK_NOT_AVAILABLE)) {
    if (held) {
      let_go(tag, mode);
    }
    ReThrowError(error);
  }
  // If both timeouts are pending, the server reports only the earlier one.
  if (!held && statement_is_timed && !get_timeout_active(STATEMENT_TIMEOUT)) {
    CHECK_FOR_INTERRUPTS();
    ereport(ERROR, (errcode(ERRCODE_QUERY_CANCELED),
                    errmsg("canceling statement due to statement timeout")));
  }
  if (error != nullptr) {
    FreeErrorData(error);
  }
  return held;
}

void hold_lock_or_refuse(const LOCKTAG& tag, LOCKMODE mode, int64_t timeout_ms,
                         const Refusal& refusal) {
  if (try_hold_lock(tag, mode)) {
    return;
  }
  if (timeout_ms <= 0) {
    raise_error(refusal);
  }
  with_timeout(static_cast<int>(timeout_ms), {replace_timeout, &refusal},
               [&] { acquire(tag, mode, false); });
}

// Of the whole transaction as well: LockRelationOid would let go with a savepoint.
void hold_table_for(Oid table, LOCKMODE mode, int timeout_ms) {
  ResourceOwner outer = CurrentResourceOwner;
  CurrentResourceOwner = TopTransactionResourceOwner;
  if (!ConditionalLockRelationOid(table, mode)) {
    with_timeout(timeout_ms, {explain_wait, nullptr}, [&] { LockRelationOid(table, mode); });
  }
  CurrentResourceOwner = outer;
}

void hold_lock_in_savepoint(const LOCKTAG& tag, LOCKMODE mode) {
  ResourceOwner outer = CurrentResourceOwner;
  CurrentResourceOwner = CurTransactionResourceOwner;
  LockAcquire(&tag, mode, false, false);
  CurrentResourceOwner = outer;
}

void hold_table_in_savepoint(Oid table, LOCKMODE mode) {
  ResourceOwner outer = CurrentResourceOwner;
  CurrentResourceOwner = CurTransactionResourceOwner;
  LockRelationOid(table, mode);
  CurrentResourceOwner = outer;
}

// The subtransaction releases every lock if it fails, and otherwise passes them to the savepoint.
// Each table is locked before its children are listed, so that none is added unseen.
bool try_hold_tables_for(const List* tables, bool with_children, LOCKMODE mode, int timeout_ms) {
  const auto lock_all = [&] {
    List* all = list_copy(tables);
    for (int i = 0; i < list_length(all); ++i) {
      const Oid one = list_nth_oid(all, i);
      LockRelationOid(one, mode);
      if (with_children && SearchSysCacheExists1(RELOID, ObjectIdGetDatum(one))) {
        all = list_concat(all, find_inheritance_children(one, NoLock));
      }
    }
  };
  ErrorData* error = catch_error([&] {
    with_timeout(LockTimeout > 0 ? LockTimeout : timeout_ms, {explain_busy_table, nullptr},
                 lock_all);
  });
  if (error == nullptr) {
    return true;
  }
  if (LockTimeout > 0 || error->sqlerrcode != ERRCODE_LOCK_NOT_AVAILABLE) {
    ReThrowError(error);
  }
  FreeErrorData(error);
  return false;
}

void hand_to_savepoint(const LOCKTAG& tag, LOCKMODE mode) {
  if (CurTransactionResourceOwner != TopTransactionResourceOwner) {
    hold_lock_in_savepoint(tag, mode);
    let_go(tag, mode);
  }
}

void let_go_in_savepoint(const LOCKTAG& tag, LOCKMODE mode) {
  ResourceOwner outer = CurrentResourceOwner;
  CurrentResourceOwner = CurTransactionResourceOwner;
  LockRelease(&tag, mode, false);
  CurrentResourceOwner = outer;
}

void let_go(const LOCKTAG& tag, LOCKMODE mode) {
  ResourceOwner outer = CurrentResourceOwner;
  CurrentResourceOwner = TopTransactionResourceOwner;
  LockRelease(&tag, mode, false);
  CurrentResourceOwner = outer;
}

void nap() {
  WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, nap_ms, PG_WAIT_EXTENSION);
  ResetLatch(MyLatch);
  CHECK_FOR_INTERRUPTS();
}

void raise_claim_busy(int64_t waited_ms) {
  ereport(
      ERROR,
      (errcode(ERRCODE_LOCK_NOT_AVAILABLE),
       errmsg("timed out after %d ms waiting for a Fence call in another session",
              static_cast<int>(waited_ms)),
       errhint("Retry the call. Check pg_stat_activity to see what the other session is doing."),
       errhidestmt(true)));
  pg_unreachable();
}

// Who may be idle while it holds the key up is another claim only (its client has
// not read the answer, say): a commit does not wait for a client. So claims queue up
// on a lock of their own, where each looks at who is before it, and the one that is
// through stands in the server's fair queue, behind at most the commits under way.
void lock_key_for_claim(const RecordName& name) {
  enter_claim_queue(name, Waiting::claim, claim_deadline());
  hold_lock(key_tag(name.hash), ExclusiveLock);
}

void lock_domain_for_claim() {
  if (layer(Layer::domain_lock)) {
    hold_lock(domain_tag(), RowExclusiveLock);
  }
}

void lock_for_claim(const RecordName& name) {
  lock_key_for_claim(name);
  lock_domain_for_claim();
}

bool try_lock_key_for_claim(uint64_t hash) {
  return try_hold_lock(claim_queue_tag(hash), ExclusiveLock) &&
         try_hold_lock(key_tag(hash), ExclusiveLock);
}

bool lock_key_unless_at_work(const RecordName& name) {
  const int64_t begin = monotonic_ms();
  IdleWatch watch;
  while (!try_lock_key_for_claim(name.hash)) {
    const Holders holders = find_holders(key_tag(name.hash), ExclusiveLock);
    const bool due = holders.count > 0 && watch.is_due(holders.ids[0]);
    const bool stays =
        due ? !watch.end_holder(name) : watch.since() == 0 && monotonic_ms() - begin > patience_ms;
    pfree(holders.ids);
    if (stays || monotonic_ms() - begin > settings.evict_after + settings.commit_wait) {
      return false;
    }
    nap();
  }
  return true;
}

void end_lasting_holder(const RecordName& name) {
  static IdleWatch watch;
  const Holders holders = find_holders(key_tag(name.hash), ExclusiveLock);
  if (holders.count > 0 && watch.is_due(holders.ids[0])) {
    watch.end_holder(name);
  }
  pfree(holders.ids);
}

// The lock against writers with an epoch first: while that is waited for, claims pass.
// Not of the domain: such a transaction may stay open for long, and would hold up the commits
// of many keys. They need no protection from it. It changes no owner; where its mode takes
// writes with an epoch as well, these hold unfenced_tag of their key, however many they are
// (fence_assert stores nothing); and where the mode has changed since, one of the two is refused
// at its commit for that.
void lock_for_unfenced(const RecordName& name) {
  hold_lock_for(unfenced_tag(name.hash), ExclusiveLock, settings.commit_wait);
  wait_for_open_claims(name, monotonic_ms() + settings.commit_wait);
  hold_lock_for(claim_queue_tag(name.hash), ExclusiveLock, settings.commit_wait);
  hold_lock_for(key_tag(name.hash), ExclusiveLock, settings.commit_wait);
}

namespace {

[[noreturn]] void raise_domain_busy() {
  ereport(
      ERROR,
      (errcode(ERRCODE_LOCK_NOT_AVAILABLE),
       errmsg("could not commit a transaction with many keys while another session's claim is in "
              "progress"),
       errhint(
           "Retry the transaction. To find the other session, look for objsubid %d in pg_locks.",
           tag_domain)));
  pg_unreachable();
}

bool have_common(const Holders& left, const Holders& right) {
  for (int i = 0; i < left.count; ++i) {
    if (contains(right, left.ids[i])) {
      return true;
    }
  }
  return false;
}

// The statement of a holder may go on for long. Whoever stood in the server's queue behind it would
// hold up all others that come later; so it is asked again and again as long as there is a holder
// that stays. Where they come and go the queue is short, and without it they could shut this one
// out for ever. False: the deadline has passed.
bool hold_beside_lasting(const LOCKTAG& tag, LOCKMODE mode, const RecordName& name,
                         int64_t deadline) {
  int64_t begin = monotonic_ms();
  if (LockTimeout > 0 && begin + LockTimeout < deadline) {
    deadline = begin + LockTimeout;
  }
  Holders first = find_holders(tag, mode);
  IdleWatch watch;
  while (!try_hold_lock(tag, mode)) {
    if (monotonic_ms() >= deadline) {
      return false;
    }
    nap();
    const Holders now = find_holders(tag, mode);
    if (now.count > 0 && watch.is_due(now.ids[0])) {
      watch.end_holder(name);  // as the next claim of its key would
    }
    const bool patient = monotonic_ms() - begin < patience_ms;
    if (!patient && !have_common(first, now)) {
      hold_lock_for(tag, mode, static_cast<int>(deadline - monotonic_ms()));
      return true;
    }
    if (!patient) {
      begin = monotonic_ms();
    }
    pfree(patient ? now.ids : first.ids);
    first = patient ? first : now;
  }
  return true;
}

}  // namespace

// A claim holds it to its end, and a delete.
void hold_domain_until(int64_t deadline) {
  if (!hold_beside_lasting(domain_tag(), ShareLock, {}, deadline)) {
    raise_domain_busy();
  }
}

// The attempts grow, so that a stream of slow commits cannot keep the caller out.
void hold_exclusive_in_attempts(const LOCKTAG& tag) {
  const int bound_ms =
      LockTimeout > 0 ? Min(LockTimeout, settings.commit_wait) : settings.commit_wait;
  const int64_t deadline = monotonic_ms() + bound_ms;
  int queued_ms = patience_ms;
  while (!try_hold_lock(tag, ExclusiveLock) &&
         !try_hold_lock_for(tag, ExclusiveLock, Min(queued_ms, bound_ms))) {
    const Holders slow = find_holders(tag, ExclusiveLock);
    for (bool stays = true; stays;) {
      if (monotonic_ms() >= deadline) {
        raise_claim_busy(bound_ms);
      }
      nap();
      const Holders now = find_holders(tag, ExclusiveLock);
      stays = have_common(slow, now);
      pfree(now.ids);
    }
    pfree(slow.ids);
    queued_ms = Min(2 * queued_ms, most_queued_ms);
  }
}

void hold_lock_past_idle(const LOCKTAG& tag, LOCKMODE mode, const RecordName& name) {
  hold_lock_past_idle(tag, mode, name, claim_deadline());
}

void hold_lock_past_idle(const LOCKTAG& tag, LOCKMODE mode, const RecordName& name,
                         int64_t deadline) {
  if (!try_hold_lock(tag, mode) && !hold_beside_lasting(tag, mode, name, deadline)) {
    raise_claim_busy(settings.evict_after + settings.commit_wait);
  }
}

void lock_shared_key_for_claim(const RecordName& name) {
  enter_claim_queue(name, Waiting::claim, claim_deadline());
  hold_lock_past_idle(key_tag(name.hash), ExclusiveLock, name);
}

void wake_first(const RecordName& name) {
  const Holders first = find_holders(queue_tag(name.hash), RowShareLock);
  for (int i = 0; i < first.count; ++i) {
    PGPROC* process = compat::process_of(first.ids[i]);
    if (process != nullptr) {
      SetLatch(&process->procLatch);
    }
  }
  pfree(first.ids);
}

}  // namespace fence
