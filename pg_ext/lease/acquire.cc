// fence_acquire and fence_lock, and the functions that try them. Callers queue on the lock that
// delegation_grant queues on. The first of them sleeps until the lease ends and the campaigns that
// came before it have had their turn, and then claims the key.
#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/json.h"
#include "pg_ext/lease/line.h"
#include "pg_ext/lease/takeover.h"
#include "pg_ext/oplog/claim.h"
#include "pg_ext/state/key_content.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/lease_changes.h"
#include "pg_ext/txn/transaction.h"
#include "pg_ext/txn/whole_transaction.h"

extern "C" {
#include "libpq/libpq.h"
#include "storage/latch.h"
#include "utils/guc.h"
#include "utils/wait_event.h"
}

namespace fence {

namespace {

// A release wakes the first waiter; a delete, a depose, a higher claim and a lost client do not.
constexpr int64_t longest_sleep_ms = 250;
// Nor does a campaign that leaves the line or is passed.
constexpr int64_t line_sleep_ms = 20;

const Reason lock_isolation = {
    Code::configuration,
    "cannot lock %k in a REPEATABLE READ or SERIALIZABLE transaction, whose snapshot could miss "
    "the previous holder's last writes",
    "begin the transaction with BEGIN ISOLATION LEVEL READ COMMITTED"};
const Reason lock_of_asserted = {
    Code::configuration, "cannot lock %k because this transaction has already asserted it",
    "leave out fence_lock where you own the key, as inside an owner's block of a client"};

class Acquisition {
 public:
  Acquisition(Takeover* takeover, const RecordName& name, int64_t wait_ms)
      : takeover_(*takeover), name_(name), deadline_(monotonic_ms() + wait_ms) {}

  // True: the key is locked and no lease runs. False: nothing is locked.
  bool wait() {
    // A key that has changed hands counts too, or such a transaction would try it for ever.
    if (IsolationUsesXactSnapshot() &&
        (takeover_.is_free() || takeover_.remaining_ms() == 0 || left() > 0)) {
      takeover_.check_snapshot();  // now, rather than after the wait
    }
    const bool own = takeover_.blocks_the_line();
    const bool in_turn = !own && layer(Layer::fair_queue);
    past_line_ = !in_turn;
    heads_queue_ = in_turn && enter_queue();
    const bool free = (in_turn ? heads_queue_ : !own || takeover_.is_free()) && wait_as_first();
    if (turn_shown_) {
      let_go_in_savepoint(turn_tag(name_.hash), ExclusiveLock);
    }
    if (heads_queue_) {
      let_go_in_savepoint(queue_tag(name_.hash), ExclusiveLock);
    }
    if (shown_) {
      let_go_in_savepoint(waiter_tag(name_.hash), AccessShareLock);
    }
    if (free && saw_line_) {
      leave_line(name_, nobody.writer, takeover_.free_ms());
    }
    return free;
  }

  // As wait() with a wait_ms of 0, except that it does not wait for a busy holder to become idle.
  bool try_once() {
    if (has_honoured_claim(name_.hash)) {
      return false;
    }
    if (has_open_claim(name_.hash) &&
        !(has_turn() && evict_paused_claim(name_, eviction_deadline()))) {
      return false;
    }
    return wait();
  }

 private:
  int64_t left() const { return deadline_ - monotonic_ms(); }

  // Once no earlier campaign is left, the line is not read again. A place that was committed late
  // would otherwise wait for this caller, and this caller for it.
  bool is_past_line() {
    if (!past_line_) {
      Standing standing = read_line(name_, nobody.writer, arrival_, still_held);
      if (standing.ahead > 0 && takeover_.remaining_ms() == 0) {
        standing = read_line(name_, nobody.writer, arrival_, takeover_.free_ms());
      }
      saw_line_ = !standing.empty;
      past_line_ = standing.ahead == 0;
    }
    return past_line_;
  }

  bool has_turn() { return takeover_.is_free() && is_past_line(); }

  // Past wait_ms, a claim in progress is waited for only if it could be evicted.
  bool is_patient() const { return left() > 0 || !has_honoured_claim(name_.hash); }

  void show() {
    if (!shown_) {
      hold_lock_in_savepoint(waiter_tag(name_.hash), AccessShareLock);
      shown_ = true;
    }
    if (heads_queue_ && !turn_shown_ && is_past_line()) {
      hold_lock_in_savepoint(turn_tag(name_.hash), ExclusiveLock);
      turn_shown_ = true;
    }
  }

  // A lease for a client that has gone would block the key until it expires.
  void check_client() const {
    if (shown_ && MyProcPort != nullptr && !pq_check_connection()) {
      ereport(FATAL, (errcode(ERRCODE_CONNECTION_FAILURE),
                      errmsg("client disconnected while waiting for a key")));
    }
  }

  // The lock manager grants the queue in order of arrival. Nobody keeps it beyond the call, so a
  // frozen client cannot block it. wait_ms bounds the wait for a lease; while none runs, a claim in
  // progress is waited for until a frozen one would have been ended.
  bool enter_queue() {
    const LOCKTAG queue = queue_tag(name_.hash);
    const int64_t patience = eviction_deadline();
    bool first = try_hold_lock(queue, ExclusiveLock);
    if (!first && left() > 0) {
      show();
      first = enter_wait_queue(name_, deadline_);
    }
    while (!first && has_turn() && is_patient() && monotonic_ms() < patience) {
      nap();
      first = try_hold_lock(queue, ExclusiveLock);
    }
    if (first) {
      hand_to_savepoint(queue, ExclusiveLock);
    }
    return first;
  }

  bool lock_if_free() {
    const auto proceed = [&] {
      show();
      return is_patient();
    };
    const int64_t deadline =
        has_honoured_claim(name_.hash) ? deadline_ : Max(deadline_, eviction_deadline());
    return takeover_.lock_if_free(Waiting::acquire, deadline, proceed);
  }

  bool wait_as_first() {
    for (;;) {
      ResetLatch(MyLatch);
      CHECK_FOR_INTERRUPTS();
      check_client();
      if (has_turn() && lock_if_free()) {
        check_client();
        return true;
      }
      if (left() <= 0) {
        return false;
      }
      show();
      const int64_t remaining_ms = takeover_.remaining_ms();
      const int64_t due_ms = remaining_ms == 0 && !past_line_ ? line_sleep_ms : remaining_ms;
      const int64_t sleep_ms = Max(Min(Min(due_ms, left()), longest_sleep_ms), 0);
      WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
                static_cast<long>(sleep_ms), PG_WAIT_EXTENSION);
    }
  }

  Takeover& takeover_;
  const RecordName& name_;
  int64_t deadline_;
  TimestampTz arrival_ = GetCurrentTimestamp();
  bool heads_queue_ = false;
  bool past_line_ = false;
  bool saw_line_ = false;
  bool shown_ = false;
  bool turn_shown_ = false;
};

void fill_at_random(unsigned char (&bytes)[16]) {
  if (!pg_strong_random(bytes, sizeof bytes)) {
    ereport(ERROR, (errmsg("could not generate a random writer")));
  }
}

using NewWriter = MintedWriter (*)(const RecordName& name, int64_t epoch);

MintedWriter random_writer(const RecordName&, int64_t) {
  unsigned char random[16];
  fill_at_random(random);
  return mint_writer(random);
}

MintedWriter derived_writer(const RecordName& name, int64_t epoch) {
  Maybe<LockSecret>& secret = lock_secret();
  if (!secret.known) {
    fill_at_random(secret.value.bytes);
    secret.known = true;
  }
  return lock_writer(secret.value, name.ns, name.key, epoch);
}

// Waits for the key and takes it. remaining_ms is only reported.
Datum take_in_turn(Takeover* takeover, const RecordName& name, int64_t remaining_ms,
                   int64_t wait_ms, bool tried, NewWriter new_writer) {
  JsonResult json;
  if (Acquisition(takeover, name, wait_ms).wait()) {
    const int64_t epoch = takeover->next_epoch();
    const MintedWriter writer = new_writer(name, epoch);
    const LastIdx last = takeover->take({epoch, writer.hash}, application_name);
    put_acquired(tried, epoch, writer.text, last, remaining_ms, &json);
    return json.as_jsonb();
  }
  const Label label = takeover->owners_label();
  if (!tried) {
    raise_error(takeover->refusal(label));
  }
  put_not_owned(takeover->refusal(label), &json);
  return json.as_jsonb();
}

// (namespace, key, lease_ms, wait_ms)
Datum acquire(FunctionCallInfo call, bool tried) {
  check_not_doomed();
  Arguments arguments(call);
  const RecordName name = arguments.record_name();
  const int64_t lease_ms = arguments.judged(2, judge_lease_ms);
  const int64_t wait_ms = arguments.judged(3, judge_lease_wait_ms);
  admit_takeover(name);
  Takeover takeover(call, name, lease_ms);
  if (tried && wait_ms == 0) {
    takeover.keep_to_snapshot();
  }
  return take_in_turn(&takeover, name, lease_ms, wait_ms, tried, random_writer);
}

// The errors of a lock that do not depend on whether the key is free.
void admit_lock(FunctionCallInfo call, const RecordName& name) {
  admit_takeover(name);
  if (IsolationUsesXactSnapshot()) {
    raise_error(about(name, lock_isolation));
  }
  if (is_only_asserted_here(name)) {  // It would wait for its own lease.
    raise_error(about(name, lock_of_asserted));
  }
  check_lock_is_used(call, name);
}

// If so, it reads the key's record. A transaction that has deposed the key's owner, or has deleted
// or released the key, still has the key's lock, but is not its owner.
bool is_taken_here(const RecordName& name, StoredRecord* record) {
  if (!is_claimed_here(name)) {
    return false;
  }
  *record = read_record(name, Reading::glance);
  return record->ownership().state == RecordState::live && !is_released_here(name, record->epoch);
}

// The transaction has the key's lock, so a further lock or try has nothing to wait for or to store.
void lock_again(int64_t lease_ms) {
  honour_again(lease_ms);
  commit_before_report();
}

}  // namespace

FENCE_FUNCTION(fence_pg_acquire) { return acquire(fcinfo, false); }

FENCE_FUNCTION(fence_pg_try_acquire) { return acquire(fcinfo, true); }

// (namespace, key, lease_ms, wait_ms)
FENCE_FUNCTION(fence_pg_lock) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  const RecordName name = arguments.record_name();
  const int64_t lease_ms = arguments.judged(2, judge_lock_lease_ms);
  const int64_t wait_ms = arguments.judged(3, judge_lease_wait_ms);
  admit_lock(fcinfo, name);
  if (StoredRecord record; is_taken_here(name, &record)) {
    const Maybe<MintedWriter> held =
        held_lock_writer(lock_secret(), name.ns, name.key, record.ownership());
    if (held.known) {
      lock_again(lease_ms);
      JsonResult json;
      put_acquired(false, record.epoch, held.value.text, last_of(find_log_end(name, record)),
                   lease_ms, &json);
      return json.as_jsonb();
    }
  }
  // A stored lease would outlive a failover, and its release would fill the history.
  Takeover takeover(fcinfo, name, 0);
  takeover.hold_for_transaction(lease_ms);
  return take_in_turn(&takeover, name, lease_ms, wait_ms, false, derived_writer);
}

// (namespace, key, lease_ms)
FENCE_FUNCTION(fence_pg_try_lock) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  const RecordName name = arguments.record_name();
  const int64_t lease_ms = arguments.judged(2, judge_lock_lease_ms);
  admit_lock(fcinfo, name);
  if (StoredRecord record; is_taken_here(name, &record)) {
    lock_again(lease_ms);
    PG_RETURN_BOOL(true);
  }
  Takeover takeover(fcinfo, name, 0);
  takeover.hold_for_transaction(lease_ms);
  takeover.keep_to_snapshot();
  if (!Acquisition(&takeover, name, 0).try_once()) {
    PG_RETURN_BOOL(false);
  }
  const int64_t epoch = takeover.next_epoch();
  takeover.take({epoch, derived_writer(name, epoch).hash}, application_name);
  PG_RETURN_BOOL(true);
}

}  // namespace fence
