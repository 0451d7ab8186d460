// fence_acquire and try_fence_acquire. Callers queue on the lock that delegation_grant queues on.
// The first of them sleeps until the lease ends, and then claims the key.
#include <algorithm>

#include "core/base/failpoint.h"
#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/json.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/delegation/delegation_queue.h"
#include "pg_ext/lock/watchdog.h"
#include "pg_ext/oplog/claim.h"
#include "pg_ext/state/failover.h"
#include "pg_ext/state/lease_clock.h"
#include "pg_ext/state/lease_store.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/claim_scope.h"
#include "pg_ext/txn/lease_changes.h"
#include "pg_ext/txn/quorum.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "libpq/libpq.h"
#include "storage/latch.h"
#include "utils/wait_event.h"
}

namespace fence {

namespace {

// A release wakes the first waiter; a delete, a higher claim and a lost client do not.
constexpr int64_t longest_sleep_ms = 250;
// Time for a session to exit once it has been idle for fence.evict_after.
constexpr int64_t eviction_margin_ms = 300;

const Reason lease_missed = {
    Code::contended,
    "a failover or restore may have lost a lease on %k that runs for another %n ms",
    "pass a longer wait_ms, or retry later; an administrator can lower fence.failover_wait"};

int64_t eviction_deadline() { return monotonic_ms() + settings.evict_after + eviction_margin_ms; }

class Acquisition {
 public:
  Acquisition(FunctionCallInfo call, const RecordName& name, int64_t wait_ms)
      : name_(name), scope_(call, 1), deadline_(monotonic_ms() + wait_ms) {}

  // True: the key is locked and no lease runs. False: nothing is locked; see refusal().
  bool wait() {
    check_rule(namespace_rule(name_.ns));
    if (IsolationUsesXactSnapshot() && (look() || left() > 0)) {
      scope_.check_takeover(name_, record_);  // now, rather than after the wait
    }
    // Those in the queue may be waiting for this very transaction.
    const bool own =
        is_claimed_here(name_) || find_release(name_) != nullptr || pending_renewal_ms(name_) > 0;
    const bool in_turn = !own && layer(Layer::fair_queue);
    const bool first = in_turn ? enter_queue() : !own || look();
    const bool free = first && wait_as_first();
    if (in_turn && first) {
      let_go_in_savepoint(queue_tag(name_.hash), ExclusiveLock);
    }
    if (shown_) {
      let_go_in_savepoint(waiter_tag(name_.hash), AccessShareLock);
    }
    return free;
  }

  Refusal refusal() const {
    Refusal refusal = lease_refusal(record_.ownership(), remaining_ms_);
    if (remaining_ms_ > 0 && remaining_ms_ == missed_ms_) {
      refusal.reason = &lease_missed;
    }
    refusal.ns = name_.ns;
    refusal.key = name_.key;
    return refusal;
  }

  void take(int64_t lease_ms, bool tried, JsonText* json) {
    scope_.check_takeover(name_, record_);
    const NamespaceRule rule = check_rule(scope_.settle_rule(name_.ns));
    unsigned char random[16];
    if (!pg_strong_random(random, sizeof random)) {
      ereport(ERROR, (errmsg("could not generate a random writer")));
    }
    const MintedWriter writer = mint_writer(random);
    Claimant owner = {0, writer.hash};
    const int64_t floor = std::max(rule.floor, lost_epoch_floor());
    if (const Reason* reason = mint_epoch(record_.ownership(), floor, &owner.epoch)) {
      raise_error(refusal_by(record_, name_, nobody, *reason));
    }
    const LastIdx last = begin_epoch(name_, owner, &record_);
    if (lease_ms > 0) {
      const Record owned = {RecordState::live, owner.epoch, owner.writer};
      write_lease(name_,
                  {extend_lease(owned, {}, lease_ms, begin_lease_clock()), read_lease(name_).row});
    }
    scope_.own(name_, owner, rule.mode);
    // Under the key's Exclusive lock, whoever else holds it has asserted an earlier epoch.
    watch_earlier_owners(name_, find_holders(key_tag(name_.hash), AccessExclusiveLock));
    FENCE_FAILPOINT("claim.stored");
    note_ownership_change();
    if (layer(Layer::durable_claim)) {
      flush_with_this_transaction();
    }
    put_acquired(tried, owner.epoch, writer.text, last, lease_ms, json);
  }

 private:
  int64_t left() const { return deadline_ - monotonic_ms(); }

  NamespaceRule check_rule(const NamespaceRule& rule) const {
    if (const Reason* reason = judge_acquire_rule(rule)) {
      raise_error(about(name_, *reason));
    }
    return rule;
  }

  // Whether the key is free. Without the locks this is a hint only. The record is read first, so a
  // takeover between the two reads shows a free key, which is then looked at under the locks.
  bool look() {
    record_ = read_record(name_, Reading::glance);
    const Record owner = record_.ownership();
    const Assertion* release = find_release(name_);
    // A claim of this term has ended whatever lease the key had.
    const bool claimed_here = owner.state != RecordState::none && !owner.outdated;
    remaining_ms_ = missed_ms_ = claimed_here ? 0 : missed_lease_ms(most_key_lease_ms);
    if (owner.state == RecordState::live &&
        (release == nullptr || release->claimant.epoch != owner.epoch)) {
      const KeyLease lease = read_lease(name_).lease;
      const int64_t stored_ms =
          lease_remaining_ms(owner, lease, count_from_arrival(begin_lease_clock()));
      remaining_ms_ = std::max({stored_ms, pending_renewal_ms(name_), missed_ms_});
    }
    return remaining_ms_ == 0;
  }

  void show() {
    if (!shown_) {
      hold_lock_in_savepoint(waiter_tag(name_.hash), AccessShareLock);
      shown_ = true;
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
      first = try_hold_lock_for(queue, ExclusiveLock, static_cast<int>(left()));
    }
    while (!first && look() && monotonic_ms() < patience) {
      nap();
      first = try_hold_lock(queue, ExclusiveLock);
    }
    if (first) {
      hand_to_savepoint(queue, ExclusiveLock);
    }
    return first;
  }

  bool wait_as_first() {
    for (;;) {
      ResetLatch(MyLatch);
      CHECK_FOR_INTERRUPTS();
      check_client();
      if (look() && lock_if_free()) {
        return true;
      }
      if (left() <= 0) {
        return false;
      }
      show();
      const int64_t sleep_ms = Max(Min(Min(remaining_ms_, left()), longest_sleep_ms), 0);
      WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH,
                static_cast<long>(sleep_ms), PG_WAIT_EXTENSION);
    }
  }

  // Under the key's lock, so that no owner whose lease runs is ended; false if one has renewed.
  // Before the domain's lock, which would stall commits of other keys meanwhile.
  bool end_frozen_writers() {
    if (find_holders(key_tag(name_.hash), AccessExclusiveLock).count == 0 ||
        !layer(Layer::acquire_evicts)) {
      return true;
    }
    if (look()) {
      end_earlier_writers(name_, nobody, eviction_deadline());
    }
    return remaining_ms_ == 0;
  }

  bool lock_if_free() {
    const auto still_free = [&] {
      show();
      return look();
    };
    if (!scope_.lock_key(name_, Waiting::acquire, Max(deadline_, eviction_deadline()),
                         still_free)) {
      return false;
    }
    if (end_frozen_writers()) {
      check_client();
      scope_.lock_domain();
      if (look()) {
        return true;
      }
      scope_.unlock_domain();
    }
    scope_.unlock_key(name_);
    return false;
  }

  const RecordName& name_;
  ClaimScope scope_;
  int64_t deadline_;
  bool shown_ = false;
  StoredRecord record_;
  int64_t remaining_ms_ = 0;
  int64_t missed_ms_ = 0;
};

// (namespace, key, lease_ms, wait_ms)
Datum acquire(FunctionCallInfo call, bool tried) {
  check_not_doomed();
  Arguments arguments(call);
  const RecordName name = arguments.record_name();
  const int64_t lease_ms = arguments.judged(2, judge_lease_ms);
  const int64_t wait_ms = arguments.judged(3, judge_lease_wait_ms);
  check_rights_to_write(name.ns);
  check_home_for_claim(name.ns);
  check_room_for_keys(name, 1);
  Acquisition acquisition(call, name, wait_ms);
  JsonResult json;
  if (acquisition.wait()) {
    acquisition.take(lease_ms, tried, &json);
  } else if (tried) {
    put_not_owned(acquisition.refusal(), &json);
  } else {
    raise_error(acquisition.refusal());
  }
  return json.as_jsonb();
}

}  // namespace

FENCE_FUNCTION(fence_pg_acquire) { return acquire(fcinfo, false); }

FENCE_FUNCTION(fence_pg_try_acquire) { return acquire(fcinfo, true); }

}  // namespace fence
