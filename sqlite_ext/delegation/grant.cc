#include "sqlite_ext/delegation/grant.h"

#include <algorithm>

#include "core/base/failpoint.h"
#include "core/base/layer.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/delegation/receipt_store.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

bool refuse(const Reason& reason, int64_t number, Failure* failure) noexcept {
  failure->refuse(reason, number);
  return false;
}

}  // namespace

bool Grant::look(Failure* failure) noexcept {
  state_ = LockState();
  arena_.clear();
  const LockName& name = call_.lock.name;
  if (!read_home_now(connection_, &arena_, &state_, failure)) {
    return false;
  }
  seal_key_ = state_.seal_key();
  if (!state_.life_goes_on || state_.home.life.incarnation != life_) {
    seq_ = 0;  // another state of the file knows nothing of its place
  }
  const Membership& membership = state_.home.membership();
  if (epoch_ != 0 && membership.active && membership.epoch != epoch_) {
    return refuse(reasons::membership_differs, membership.epoch, failure);
  }
  if (!check_home(state_, name, call_.requester, failure) ||
      !read_lock(connection_, name, &state_, failure) ||
      !check_generation(connection_, state_.home.control.generation, failure) ||
      (!call_.request.empty() &&
       !read_receipt(connection_, state_.seal_key(), call_.mark(), &earlier_, failure)) ||
      !read_queue(connection_, seal_key_, name, seq_, state_.moment.now_ms,
                  connection_->lock_watch.free_from_ms(), &queue_, failure)) {
    return false;
  }
  epoch_ = membership.epoch;
  return check_still_waits(failure);
}

// Only fence_purge takes a place whose time is not over.
bool Grant::check_still_waits(Failure* failure) noexcept {
  const bool ended = seq_ != 0 && !queue_.own_there && state_.moment.now_ms < until_ms_;
  return !ended || refuse(reasons::wait_ended, 0, failure);
}

bool Grant::is_ready() const noexcept {
  return state_.life_goes_on && !is_longest(state_.scope, call_.lease_ms);
}

GrantVerdict Grant::judge() noexcept {
  const StoredDelegation& stored = state_.delegation;
  const int64_t now_ms = state_.moment.now_ms;
  if (seq_ != 0 && (since_ms_ == 0 || since_first_ != stored.state.first)) {
    since_ms_ = now_ms;
    since_first_ = stored.state.first;
  }
  Asking asking;
  asking.holder = call_.lock.by.holder;
  asking.since_ms = since_ms_;
  asking.since_first = since_first_;
  asking.same_request = !call_.request.empty() && stored.request.known &&
                        stored.request.value == hash_request(seal_key_, call_.request);
  asking.contended = queue_.others > 0;
  asking.receipt = earlier_;
  GrantVerdict verdict = judge_grant(stored.state, asking, state_.home.life.clean, state_.moment);
  if (verdict.action == GrantVerdict::Action::take && queue_.ahead > 0 &&
      layer(Layer::fair_queue)) {
    verdict.action = GrantVerdict::Action::wait;
    verdict.look_again_ms = now_ms + place_ms;  // whoever is before it may have been killed
  }
  return verdict;
}

bool Grant::renew_own(Failure* failure) noexcept {
  int64_t counter = 0;
  if (!next_counter(&state_, &counter, failure)) {
    return false;
  }
  renew(counter, call_.lease_ms, state_.moment, &state_.delegation.state);
  if (!call_.request.empty()) {
    state_.delegation.request = hash_request(seal_key_, call_.request);
  }
  return store_lock(connection_, call_.lock.name, state_, true, failure);
}

// Would it be one more than there may be?
bool Grant::check_room(Failure* failure) noexcept {
  const Delegation& before = state_.delegation.state;
  const int64_t now_ms = state_.moment.now_ms;
  const bool counted = before.exists && !before.released && before.deadline_ms > now_ms &&
                       before.reign.incarnation == state_.home.life.incarnation;
  const WriterHash& holder = call_.lock.by.holder;
  const auto check = [&](const char* setting, const WriterHash* of, const Reason& reason) {
    int64_t most = 0;
    bool room = false;
    return read_setting(connection_, setting, &most, failure) &&
           has_room(connection_, state_.home, of, now_ms, most, &room, failure) &&
           (room || refuse(reason, most, failure));
  };
  return (counted || check("max_delegations", nullptr, reasons::too_many_delegations)) &&
         ((counted && before.holder == holder) ||
          check("max_delegations_per_holder", &holder, reasons::too_many_of_holder));
}

bool Grant::check_quarantine(Failure* failure) noexcept {
  if (state_.scope.effects == Effects::database) {
    return true;
  }
  const Life& life = state_.home.life;
  const int64_t left =
      quarantine_left(life.began_ms, state_.scope.longest_before(life.incarnation), state_.moment);
  return left == 0 || refuse(reasons::quarantined, left, failure);
}

bool Grant::take_over(const GrantVerdict& verdict, Failure* failure) noexcept {
  const bool there = state_.delegation.state.exists;
  int64_t counter = 0;
  if (!check_room(failure) || !check_quarantine(failure) ||
      (!there &&
       !forget_oldest(connection_, &state_.home, state_.moment.now_ms, &arena_, failure)) ||
      !next_counter(&state_, &counter, failure)) {
    return false;
  }
  take(call_.lock.by.holder, verdict, counter, call_.lease_ms, state_.moment,
       &state_.delegation.state);
  state_.delegation.request = {};
  if (!call_.request.empty()) {
    state_.delegation.request = hash_request(seal_key_, call_.request);
  }
  FENCE_FAILPOINT("grant.before_store");
  return store_lock(connection_, call_.lock.name, state_, there, failure);
}

// Who has the key, or comes before it.
bool Grant::refuse_contended(Failure* failure) const noexcept {
  const Delegation& stored = state_.delegation.state;
  if (!is_held(stored, state_.moment) && queue_.others > 0) {
    LockState waited = state_;
    waited.delegation = StoredDelegation();
    waited.delegation.state.exists = true;
    waited.delegation.state.holder = queue_.first;
    return refuse_lock(reasons::contended, waited, call_.lock, failure);
  }
  const bool own = stored.holder == call_.lock.by.holder && is_held(stored, state_.moment);
  return refuse_lock(own ? reasons::renewal_recalled : reasons::contended, state_, call_.lock,
                     failure);
}

bool Grant::wait_on(const GrantVerdict& verdict, Failure* failure) noexcept {
  const int64_t now_ms = state_.moment.now_ms;
  const LockName& name = call_.lock.name;
  due_ms_ = verdict.look_again_ms;
  if (now_ms >= until_ms_) {
    return check_quarantine(failure) && refuse_contended(failure);
  }
  if (seq_ != 0) {
    queue_.own.seen_ms = now_ms;
    return update_waiter(connection_, seal_key_, name, queue_.own, failure);
  }
  int64_t most = 0;
  int64_t seq = 0;
  if (!read_setting(connection_, "max_waiters", &most, failure)) {
    return false;
  }
  if (queue_.others >= most) {
    return refuse(reasons::too_many_waiters, most, failure);
  }
  if (!check_quarantine(failure) || !next_counter(&state_, &seq, failure)) {
    return false;
  }
  queue_.own = {seq, call_.lock.by.holder, now_ms, now_ms, until_ms_};
  return store_life(connection_, state_.home, failure) &&
         join_queue(connection_, seal_key_, name, queue_.own, queue_.own.seen_ms, failure);
}

bool Grant::act(Failure* failure) noexcept {
  outcome_ = Outcome::failed;
  connection_->lock_watch.have(boot_ms());
  if (!look(failure)) {
    return false;
  }
  if (!is_ready()) {
    outcome_ = Outcome::unready;
    return false;
  }
  const GrantVerdict verdict = judge();
  if (verdict.action == GrantVerdict::Action::wait) {
    outcome_ = Outcome::waits;
    return wait_on(verdict, failure);
  }
  outcome_ = Outcome::granted;
  if (queue_.own_there &&
      !leave_queue(connection_, seal_key_, call_.lock.name, queue_.own, failure)) {
    return false;
  }
  if (verdict.action == GrantVerdict::Action::repeat) {
    answer_ = verdict.answer;
    return true;
  }
  if (!(verdict.action == GrantVerdict::Action::take ? take_over(verdict, failure)
                                                     : renew_own(failure))) {
    return false;
  }
  answer_ = receipt_for(state_.delegation.state);
  return call_.request.empty() || store_receipt(connection_, state_.seal_key(), call_.mark(),
                                                answer_, state_.moment, failure);
}

// A new life, and a lease that is longer than any before it where that must be waited out later:
// both must not be forgotten in a power cut.
bool Grant::make_ready(Failure* failure) noexcept {
  const auto write = [&](WriteProgress*, Failure* refused) {
    if (!look(refused)) {
      return false;
    }
    if (!state_.life_goes_on && !begin_life(connection_, &state_.home, refused)) {
      return false;
    }
    StoredScope* scope = &state_.scope;
    if (!is_longest(*scope, call_.lease_ms)) {
      return true;
    }
    scope->note_lease(call_.lease_ms, state_.home.life.incarnation);
    return store_scope(connection_, seal_key_, call_.lock.name.scope, *scope, true, refused);
  };
  return run_alone(connection_, write, failure);
}

// Without the lock: would there be anything to do under it? What is to be refused is refused there.
bool Grant::may_act() noexcept {
  Failure refused;
  if (!look(&refused)) {
    return !refused.is_busy();
  }
  const GrantVerdict verdict = judge();
  due_ms_ = verdict.look_again_ms;
  return verdict.action != GrantVerdict::Action::wait || seq_ == 0;
}

bool Grant::pause(Failure* failure) noexcept {
  const int64_t sign_ms = queue_.own.seen_ms + place_ms / 2;  // of life, for who comes after
  CommitWatch watch(connection_, connection_);
  if (!watch.note(failure)) {
    return false;
  }
  while (!may_act() && boot_ms() < std::min(until_ms_, sign_ms)) {
    if (!watch.wait(std::min({until_ms_, sign_ms, due_ms_}), pace_.interval_ms(queue_.ahead),
                    failure)) {
      return false;
    }
  }
  return true;
}

// Where that fails the place is lost a little later, when no sign of life has come.
void Grant::leave() noexcept {
  if (seq_ == 0) {
    return;
  }
  const auto write = [&](WriteProgress*, Failure* refused) {
    const LockName& name = call_.lock.name;
    return read_queue(connection_, seal_key_, name, seq_, boot_ms(), 0, &queue_, refused) &&
           (!queue_.own_there || leave_queue(connection_, seal_key_, name, queue_.own, refused));
  };
  Failure unused;
  run_quickly(connection_, write, &unused);
}

// Something stood in the way of the lock, or has to be done before it.
bool Grant::recover(const Failure& tried, Failure* failure) noexcept {
  if (outcome_ == Outcome::unready && !tried.failed()) {
    return make_ready(failure);
  }
  if (tried.is_busy() && boot_ms() < until_ms_) {
    sleep_briefly();
    return true;
  }
  *failure = tried;
  return false;
}

bool Grant::run(Failure* failure) noexcept {
  until_ms_ = boot_ms() + call_.wait_ms;
  const auto write = [&](WriteProgress*, Failure* refused) { return act(refused); };
  for (;;) {
    Failure tried;
    connection_->lock_watch.ask(boot_ms());
    const bool done = run_quickly(connection_, write, &tried);
    if (done) {
      note_life(connection_, state_.home.life);
    }
    if (done && outcome_ == Outcome::granted) {
      return true;
    }
    if (done) {
      seq_ = queue_.own.seq;
      life_ = state_.home.life.incarnation;
    }
    if (!(done ? pause(failure) : recover(tried, failure))) {
      leave();
      return false;
    }
  }
}

}  // namespace fence
