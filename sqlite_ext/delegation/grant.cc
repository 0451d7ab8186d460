#include "sqlite_ext/delegation/grant.h"

#include <algorithm>

#include "core/base/failpoint.h"
#include "core/base/layer.h"
#include "sqlite_ext/base/platform.h"
#include "sqlite_ext/delegation/receipt_store.h"

namespace fence {

using Action = GrantVerdict::Action;

void Grant::run(Call& call) {
  until_ms_ = boot_ms() + wanted_.wait_ms;
  while (call.ok()) {
    switch (try_once(call)) {
      case Outcome::granted:
        return;
      case Outcome::queued:
        pause(call);
        break;
      case Outcome::unready:
        make_ready(call);
        break;
      case Outcome::busy:
        sleep_ms(head_poll_ms);
        break;
      case Outcome::failed:
        break;
    }
  }
  give_up_place(call);
}

// Runs try_locked() in a transaction of its own, which is not flushed.
Grant::Outcome Grant::try_once(Call& call) {
  LockWatch& write_lock = call.connection()->lock_watch;
  Outcome outcome = Outcome::failed;
  Attempt attempt(call);
  write_lock.ask(boot_ms());
  run_quickly(attempt, [&] {
    write_lock.have(boot_ms());
    outcome = try_locked(attempt);
    return outcome == Outcome::unready ? WriteOutcome::needs_flush : WriteOutcome::done;
  });
  if (attempt.failure().is_busy() && boot_ms() < until_ms_) {
    return Outcome::busy;
  }
  if (!attempt.ok()) {
    call.adopt(attempt);
    return Outcome::failed;
  }
  if (outcome != Outcome::unready) {
    note_life(call, state_.home.life);
  }
  if (outcome == Outcome::queued) {  // The place counts only now that it is committed.
    place_ = queue_.own.seq;
    place_life_ = state_.home.life.incarnation;
    place_seal_key_ = state_.seal_key();
  }
  return outcome;
}

// Reads, decides and writes, under the write lock.
Grant::Outcome Grant::try_locked(Call& call) {
  read(call);
  if (!call.ok()) {
    return Outcome::failed;
  }
  if (!state_.life_goes_on || is_longest(state_.scope, wanted_.lease_ms)) {
    return Outcome::unready;
  }
  const GrantVerdict verdict = judge();
  if (verdict.action == Action::wait) {
    keep_waiting(call);
    return Outcome::queued;
  }
  grant(call, verdict);
  return Outcome::granted;
}

// Reads the home, the key and its queue. It refuses what no waiting would change.
void Grant::read(Call& call) {
  texts_.clear();
  state_ = read_home_now(call, texts_);
  if (!call.ok()) {
    return;
  }
  if (!state_.life_goes_on || state_.home.life.incarnation != place_life_) {
    place_ = 0;  // Another life knows nothing of its place.
  }
  const Membership& membership = state_.home.membership();
  if (epoch_ != 0 && membership.active && membership.epoch != epoch_) {
    call.refuse(reasons::membership_differs, membership.epoch);
  }
  check_home(call, state_.home, name_, wanted_.requester);
  read_lock(call, name_, state_);
  check_generation(call, state_.home);
  if (wanted_.has_request_id()) {
    earlier_answer_ = read_receipt(call, state_.seal_key(), wanted_.mark());
  }
  const int64_t now_ms = state_.moment.now_ms;
  const Queue queue = read_queue(call, state_.seal_key(), name_, place_, now_ms,
                                 call.connection()->lock_watch.free_from_ms());
  if (!call.ok()) {
    return;
  }
  queue_ = queue;
  epoch_ = membership.epoch;
  // Only fence_purge removes a place whose time is not over.
  if (place_ != 0 && !queue_.own_there && now_ms < until_ms_) {
    call.refuse(reasons::wait_ended);
  }
}

// Decides from what was read. A free key goes to the first in the queue.
GrantVerdict Grant::judge() {
  const StoredDelegation& stored = state_.delegation;
  const int64_t now_ms = state_.moment.now_ms;
  // Its wait counts from its first read in the queue, and anew for each delegation of the key.
  if (place_ != 0 && (since_ms_ == 0 || since_first_ != stored.state.first)) {
    since_ms_ = now_ms;
    since_first_ = stored.state.first;
  }
  const Asking asking{
      .holder = wanted_.lock.by.holder,
      .since_ms = since_ms_,
      .since_first = since_first_,
      .same_request = wanted_.has_request_id() && stored.request.known &&
                      stored.request.value == hash_request(state_.seal_key(), wanted_.request_id),
      .contended = queue_.others > 0,
      .receipt = earlier_answer_,
  };
  GrantVerdict verdict = judge_grant(stored.state, asking, state_.home.life.clean, state_.moment);
  if (verdict.action == Action::take && queue_.ahead > 0 && layer(Layer::fair_queue)) {
    verdict.action = Action::wait;
    verdict.look_again_ms = now_ms + place_ms;  // The waiters ahead may have been killed.
  }
  look_again_ms_ = verdict.look_again_ms;
  return verdict;
}

// Stores the delegation and notes the answer. A repeated request only gets its earlier answer.
void Grant::grant(Call& call, const GrantVerdict& verdict) {
  if (queue_.own_there) {
    leave_queue(call, name_, queue_.own);
  }
  if (verdict.action == Action::repeat) {
    answer_ = verdict.answer;
    return;
  }
  StoredDelegation& delegation = state_.delegation;
  const bool replaces = delegation.state.exists;
  if (verdict.action == Action::take) {
    begin_delegation(call, verdict);
  } else {  // The holder has the key already.
    const int64_t counter = next_counter(call, state_);
    renew(counter, wanted_.lease_ms, state_.moment, &delegation.state);
  }
  if (wanted_.has_request_id()) {
    delegation.request = hash_request(state_.seal_key(), wanted_.request_id);
  }
  store_life(call, state_.home);  // Its counter has risen.
  store_delegation(call, state_.seal_key(), name_, delegation, replaces);
  answer_ = receipt_for(delegation.state);
  if (wanted_.has_request_id()) {
    store_receipt(call, state_.seal_key(), wanted_.mark(), answer_, state_.moment);
  }
}

// Puts a new delegation in the place of the one that was read, without storing it.
void Grant::begin_delegation(Call& call, const GrantVerdict& verdict) {
  check_room(call);
  check_quarantine(call);
  if (!state_.delegation.state.exists) {
    forget_oldest(call, state_.home, state_.moment.now_ms);
  }
  const int64_t counter = next_counter(call, state_);
  if (!call.ok()) {
    return;
  }
  state_.delegation = {};
  take(wanted_.lock.by.holder, verdict, counter, wanted_.lease_ms, state_.moment,
       &state_.delegation.state);
  FENCE_FAILPOINT("grant.before_store");
}

// Gives up if its time is over. Otherwise it takes a place, or shows that it is still alive.
void Grant::keep_waiting(Call& call) {
  if (state_.moment.now_ms >= until_ms_) {
    check_quarantine(call);
    refuse_contended(call);
  } else if (place_ == 0) {
    take_place(call);
  } else {
    queue_.own.seen_ms = state_.moment.now_ms;
    update_waiter(call, state_.seal_key(), name_, queue_.own);
  }
}

void Grant::take_place(Call& call) {
  const int64_t most = read_setting(call, "max_waiters");
  call.require(queue_.others < most, reasons::too_many_waiters, most);
  check_quarantine(call);
  const int64_t now_ms = state_.moment.now_ms;
  queue_.own = {.seq = next_counter(call, state_),
                .holder = wanted_.lock.by.holder,
                .since_ms = now_ms,
                .seen_ms = now_ms,
                .until_ms = until_ms_};
  store_life(call, state_.home);
  join_queue(call, state_.seal_key(), name_, queue_.own, now_ms);
}

// Refuses a delegation beyond the limits. One that replaces a live one adds nothing to its count.
void Grant::check_room(Call& call) const {
  const int64_t now_ms = state_.moment.now_ms;
  const auto check_limit = [&](const char* setting, const WriterHash* of, const Reason& reason) {
    const int64_t most = read_setting(call, setting);
    call.require(has_room(call, state_.home, of, now_ms, most), reason, most);
  };
  const WriterHash& holder = wanted_.lock.by.holder;
  const Delegation& before = state_.delegation.state;
  const bool is_live = before.exists && !before.released && before.deadline_ms > now_ms &&
                       before.reign.incarnation == state_.home.life.incarnation;
  if (!is_live) {
    check_limit("max_delegations", nullptr, reasons::too_many_delegations);
  }
  if (!is_live || before.holder != holder) {
    check_limit("max_delegations_per_holder", &holder, reasons::too_many_of_holder);
  }
}

// Refuses while a delegation of an earlier life may still be in use outside the database.
void Grant::check_quarantine(Call& call) const {
  if (state_.scope.effects == Effects::external) {
    const Life& life = state_.home.life;
    const int64_t longest_ms = state_.scope.longest_before(life.incarnation);
    const int64_t left_ms = quarantine_left(life.began_ms, longest_ms, state_.moment);
    call.require(left_ms == 0, reasons::quarantined, left_ms);
  }
}

// The refusal names the key's holder, or the first waiter if the key is free.
void Grant::refuse_contended(Call& call) const {
  const Delegation& stored = state_.delegation.state;
  const bool held = is_held(stored, state_.moment);
  if (!held && queue_.others > 0) {
    Delegation next;
    next.exists = true;
    next.holder = queue_.first;
    return check_holder(call, &reasons::contended, wanted_.lock, next);
  }
  const bool is_own = held && stored.holder == wanted_.lock.by.holder;
  check_holder(call, is_own ? &reasons::renewal_recalled : &reasons::contended, wanted_.lock,
               stored);
}

// Stores, with a flush, what a power cut must not undo: a new life, and the longest lease that a
// later life must wait out.
void Grant::make_ready(Call& call) {
  run_alone(call, [&] {
    read(call);
    if (!state_.life_goes_on) {
      begin_life(call, state_.home);
    }
    if (is_longest(state_.scope, wanted_.lease_ms)) {
      store_longest(call, name_.scope, wanted_.lease_ms, state_);
    }
  });
}

// Waits without a lock until a try may succeed, its time is over, or it must show the waiters
// behind it that it is still alive.
void Grant::pause(Call& call) {
  const int64_t end_ms = std::min(until_ms_, queue_.own.seen_ms + place_ms / 2);
  CommitWatch watch(call.connection());
  watch.note(call);
  while (call.ok() && !is_worth_a_try(call) && boot_ms() < end_ms) {
    watch.wait(call, std::min(end_ms, look_again_ms_), pace_.interval_ms(queue_.ahead));
  }
}

// Reads without the lock. If that is refused, the next try refuses it under the lock.
bool Grant::is_worth_a_try(Call& call) {
  Attempt attempt(call);
  read(attempt);
  if (!attempt.ok()) {
    return !attempt.failure().is_busy();
  }
  return judge().action != Action::wait || place_ == 0;
}

// If this fails too, the place ceases to count a little later, for lack of a sign of life.
void Grant::give_up_place(Call& call) const {
  if (place_ == 0) {
    return;
  }
  Attempt attempt(call, Attempt::DespiteFailure());
  run_quickly(attempt, [&] {
    const Queue queue = read_queue(attempt, place_seal_key_, name_, place_, boot_ms(), 0);
    if (queue.own_there) {
      leave_queue(attempt, name_, queue.own);
    }
  });
}

}  // namespace fence
