#include "pg_ext/delegation/delegation_queue.h"

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/delegation/delegation_call.h"
#include "pg_ext/delegation/home_store.h"
#include "pg_ext/delegation/receipt_store.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/lock/watchdog.h"
#include "pg_ext/state/life.h"
#include "pg_ext/state/namespace_store.h"

extern "C" {
#include "libpq/libpq-be.h"
#include "pgstat.h"
#include "storage/latch.h"
#include "utils/timeout.h"
#include "utils/wait_event.h"
}

namespace fence {

namespace {

// The longest sleep of the first one: some of what it waits for wakes nobody.
constexpr int64_t longest_sleep_ms = 250;
// Who does not want to wait still does where the key is free and somebody is at it.
constexpr int64_t glance_ms = 100;
// A commit that was under way when its delegation ended is waited for by everybody.
constexpr int64_t commit_patience_ms = 1000;
// Who waits for his client in a pipeline is known to do so since the first look at him.
constexpr int64_t first_look_ms = 20;

class Waiter {
 public:
  explicit Waiter(const GrantRequest& request)
      : request_(request),
        deadline_(monotonic_ms() + request.wait_ms),
        ended_waits_(home_now().ended_waits) {
    asking_.holder = request.holder;
  }

  Turn wait() {
    Turn turn = look();
    if (is_own_turn(&turn)) {
      return settle(turn);
    }
    stand_in_queue(turn);
    if (!shown_ && is_to_take(turn) && take_key(&turn)) {
      return settle(turn);  // nobody was in the queue, and take_key() has looked again
    }
    for (;;) {
      ResetLatch(MyLatch);
      check_still_asked();
      turn = look();
      if (is_to_take(turn) && awaits_sections(turn)) {
        nap();
        continue;
      }
      if (is_own_turn(&turn) || (is_to_take(turn) && take_key(&turn))) {
        return settle(turn);
      }
      if (!is_to_take(turn)) {
        sleep(turn);
      }
    }
  }

 private:
  static bool is_to_take(const Turn& turn) {
    return turn.verdict.action == GrantVerdict::Action::take;
  }

  // The holder has it already, and keeps it.
  bool is_own_turn(Turn* turn) {
    if (turn->verdict.action == GrantVerdict::Action::renew) {
      lock_holder(request_.holder);
      lock_for_renewal(request_.name);
      *turn = look();
      if (turn->verdict.action == GrantVerdict::Action::renew) {
        return true;
      }
      let_go(key_tag(request_.name.hash), ShareLock);
      let_go(holder_tag(request_.holder), ExclusiveLock);  // he has others to renew
    }
    return turn->verdict.action == GrantVerdict::Action::repeat;
  }

  Turn look() {
    Turn turn;
    turn.stored = read_delegation(request_.name);
    const Life life = find_life();
    turn.moment = moment_of(request_.name.ns, life);
    asking_.same_request = !request_.id.empty() && turn.stored.request == request_.id;
    if (!request_.id.empty()) {
      asking_.receipt = read_receipt(request_.mark()).receipt;
    }
    asking_.contended = !first_ && !turn.stored.delegation.released && is_waited_for(request_.name);
    turn.verdict = judge_grant(turn.stored.delegation, asking_, life.clean, turn.moment);
    return turn;
  }

  Refusal contended(const Turn& turn) const {
    const bool own = turn.stored.delegation.holder == request_.holder;
    Refusal refusal =
        lock_refusal(request_.name, own ? reasons::renewal_recalled : reasons::contended,
                     turn.stored.delegation, nullptr);
    refusal.asserted_writer = request_.holder;
    return refusal;
  }

  int64_t left() const { return deadline_ - monotonic_ms(); }

  int64_t left_of_statement() const {
    return get_timeout_active(STATEMENT_TIMEOUT)
               ? TimestampDifferenceMilliseconds(GetCurrentTimestamp(),
                                                 get_timeout_finish_time(STATEMENT_TIMEOUT))
               : INT64_MAX;
  }

  // Whether a transaction that was open when the grace ended can still commit. They are listed
  // once, or a holder with overlapping transactions would always use up the wait.
  bool awaits_sections(const Turn& turn) {
    const Delegation& held = turn.stored.delegation;
    if (!is_held(held, turn.moment) || !layer(Layer::section_grace)) {
      return false;
    }
    if (sections_of_ != held.first) {
      sections_of_ = held.first;
      sections_end_ = sections_end(Min(left(), left_of_statement()), turn.moment);
      sections_ = find_holders(
          claimant_tag(request_.name.hash, tenure_of(held.holder, turn.stored.acquired)),
          AccessExclusiveLock);
    }
    keep_holders(&sections_, [](const VirtualTransactionId& id) { return !is_gone(id); });
    return sections_.count > 0 && turn.moment.now_ms < sections_end_;
  }

  // Seen by the holder, who is asked to give the key back, and by those who want to wait as well.
  void show() {
    if (shown_) {
      return;
    }
    const Holders others = find_holders(waiter_tag(request_.name.hash), AccessExclusiveLock);
    if (others.count >= settings.max_waiters) {
      raise_error(about(request_.name, reasons::too_many_waiters, others.count));
    }
    hold_lock(waiter_tag(request_.name.hash), AccessShareLock);
    hold_lock(any_waiter_tag(), AccessShareLock);
    shown_ = true;
  }

  // The server hands the lock straight to who has waited longest: nobody can pass. Its holder may
  // have got the key, and his client has not read that to the end; one that comes to this later is
  // ended by the next who asks.
  void stand_in_queue(const Turn& turn) {
    const LOCKTAG queue = queue_tag(request_.name.hash);
    if (!try_hold_lock(queue, ExclusiveLock) && layer(Layer::fair_queue)) {
      end_idle_blockers(request_.name, queue, deadline_);
      const bool is_free = is_to_take(turn);
      if (request_.wait_ms == 0 && !is_free) {
        raise_error(contended(turn));
      }
      show();
      hold_lock_or_refuse(queue, ExclusiveLock, Max(left(), is_free ? glance_ms : 0),
                          contended(turn));
    }
    first_ = true;
  }

  // What was asked at the beginning may have lost its sense.
  void check_still_asked() {
    check_arbiter(request_.name, request_.requester);
    if (home_now().ended_waits != ended_waits_) {
      raise_error(about(request_.name, reasons::wait_ended));
    }
    if (shown_ && MyProcPort != nullptr && !pq_check_connection()) {
      ereport(FATAL, (errcode(ERRCODE_CONNECTION_FAILURE),
                      errmsg("client disconnected while waiting for a delegation")));
    }
  }

  // Under the lock all commits by the earlier token are done; it may have been renewed before.
  bool take_key(Turn* turn) {
    if (!turn->stored.delegation.released) {
      end_earlier_writers(request_.name, tenure_of(request_.holder, turn->stored.acquired),
                          Min(deadline_, give_up_on_writers(*turn)) + first_look_ms);
    }
    const LOCKTAG key = key_tag(request_.name.hash);
    end_idle_blockers(request_.name, key, deadline_);
    hold_lock_or_refuse(key, ExclusiveLock, Max(left(), commit_patience_ms), contended(*turn));
    *turn = look();
    if (turn->verdict.action == GrantVerdict::Action::take) {
      return true;
    }
    let_go(key, ExclusiveLock);
    return false;
  }

  // From here on nobody changes what the verdict rests on: the membership, where the effects are,
  // the row itself. What has changed while these locks were waited for is for the next request.
  Turn settle(const Turn& turn) {
    if (turn.verdict.action == GrantVerdict::Action::repeat) {
      return turn;
    }
    settle_effects();
    if (is_to_take(turn)) {
      lock_domain_for_claim();
    }
    settle_membership(request_.name, request_.requester);
    const Turn settled = look();
    if (settled.verdict.action != turn.verdict.action) {
      raise_error(contended(settled));
    }
    return settled;
  }

  // They have had fence.evict_after since the delegation was over.
  int64_t give_up_on_writers(const Turn& turn) const {
    const int64_t since = asking_.since_ms == 0 ? turn.moment.now_ms : asking_.since_ms;
    return monotonic_ms() + since + settings.recall_grace + settings.evict_after -
           turn.moment.now_ms;
  }

  void sleep(const Turn& turn) {
    if (left() <= 0) {
      raise_error(contended(turn));
    }
    show();
    const int64_t first = turn.stored.delegation.first;
    if (asking_.since_ms == 0 || asking_.since_first != first) {
      asking_.since_ms = turn.moment.now_ms;
      asking_.since_first = first;
      return;  // judged anew, by that
    }
    const int64_t due = turn.verdict.look_again_ms - turn.moment.now_ms;
    const int64_t sleep_ms = Max(int64_t{1}, Min(Min(due, left()), longest_sleep_ms));
    WaitLatch(MyLatch, WL_LATCH_SET | WL_TIMEOUT | WL_EXIT_ON_PM_DEATH, static_cast<long>(sleep_ms),
              PG_WAIT_EXTENSION);
    CHECK_FOR_INTERRUPTS();
  }

  const GrantRequest& request_;
  int64_t deadline_;
  int64_t ended_waits_;
  bool first_ = false;
  bool shown_ = false;
  Asking asking_;
  Holders sections_ = {};
  int64_t sections_of_ = 0;  // the first counter of their delegation
  int64_t sections_end_ = 0;
};

}  // namespace

Turn wait_for_turn(const GrantRequest& request) { return Waiter(request).wait(); }

bool is_waited_for(const RecordName& name) {
  const Holders waiting = find_holders(waiter_tag(name.hash), AccessExclusiveLock);
  pfree(waiting.ids);
  return waiting.count > 0;
}

bool is_scope_waited_for(std::string_view scope) {
  bool found = false;
  if (find_holders(any_waiter_tag(), AccessExclusiveLock).count > 0) {
    auto scan = DelegationScan::of_scope(scope);
    while (!found && scan.next()) {
      found = is_waited_for(scan.name());
    }
    scan.end();
  }
  return found;
}

void settle_effects() { hold_lock_past_idle(renewals_tag(), RowExclusiveLock); }

void settle_membership(const RecordName& name, const Requester& requester) {
  settle_namespace_rule(name.ns);
  check_arbiter(name, requester);
}

void lock_holder(const WriterHash& holder) {
  hold_lock_past_idle(holder_tag(holder), ExclusiveLock);
}

// Share is enough. With Exclusive, a renewal would wait behind its holder's own commit, perhaps for
// a standby, and lose the key.
void lock_for_renewal(const RecordName& name) {
  hold_lock_past_idle(key_tag(name.hash), ShareLock, name);
}

bool try_lock_for_renewal(const RecordName& name) {
  return try_hold_lock(key_tag(name.hash), ShareLock);
}

namespace {

// What is done about a session that is at work.
enum class AtWork : unsigned char { leave, wait_for };

// Is there one whose end is worth waiting for? Ends him when it is time.
bool end_next(const RecordName& name, const Holders& all, AtWork at_work, IdleWatch* watch) {
  for (int i = 0; i < all.count; ++i) {
    const bool due = watch->is_due(all.ids[i]);
    if (due && !watch->end_holder(name)) {
      continue;
    }
    if (due || watch->since() != 0 || at_work == AtWork::wait_for) {
      return true;
    }
  }
  return false;
}

// by: nullptr where the caller does not have the key yet.
void end_writers(const RecordName& name, const Claimant& tenure, const Holding* by,
                 int64_t deadline) {
  IdleWatch watch;
  for (;;) {
    // Decided before the round, so that the last one comes after the holders are due.
    const bool is_last = monotonic_ms() >= deadline;
    Holders all = find_holders(key_tag(name.hash), AccessExclusiveLock);
    const Holders own = find_holders(claimant_tag(name.hash, tenure), AccessExclusiveLock);
    remove_holders(&all, own);
    // Judged behind the list, so that nobody in it is a successor.
    const bool lost =
        by != nullptr && all.count > 0 && judge_stored_lock(name, *by).refusal.refused();
    const bool left =
        !lost && end_next(name, all, by == nullptr ? AtWork::leave : AtWork::wait_for, &watch);
    const bool gives_up = left && is_last;
    if (gives_up && by != nullptr) {
      watch_earlier_owners(name, all, TakeoverState::committed);
    }
    pfree(own.ids);
    pfree(all.ids);
    if (!left || gives_up) {
      return;
    }
    nap();
  }
}

}  // namespace

void end_earlier_writers(const RecordName& name, const Claimant& tenure, int64_t deadline) {
  end_writers(name, tenure, nullptr, deadline);
}

void outlast_earlier_writers(const RecordName& name, const Claimant& tenure, const Holding& by,
                             int64_t deadline) {
  end_writers(name, tenure, &by, deadline);
}

void end_idle_blockers(const RecordName& name, const LOCKTAG& tag, int64_t deadline) {
  static IdleWatch watch;
  for (;;) {
    const Holders all = find_holders(tag, ExclusiveLock);
    const bool left = end_next(name, all, AtWork::leave, &watch);
    pfree(all.ids);
    if (!left || monotonic_ms() >= deadline) {
      return;
    }
    nap();
  }
}

}  // namespace fence
