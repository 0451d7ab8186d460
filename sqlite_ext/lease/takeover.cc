#include "sqlite_ext/lease/takeover.h"

#include <algorithm>

#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/txn/history.h"

namespace fence {

void Takeover::read(Call& call, const Candidate& candidate, ModeRule rule) {
  candidate_ = candidate;
  own = Waiter();
  ahead = campaigns_ahead = 0;
  saw_passed_ = false;
  log = read_log(call, {name_, {}}, rule);
  if (rule == nullptr) {
    call.check(judge_acquire_rule(log.rule));
  }
  state.read(call, name_, log);
  if (!call.ok()) {
    return;
  }
  const int64_t* released = call.transaction().releases.find(name_.ns, name_.key);
  released_here = released != nullptr && *released == log.record.epoch;
  remaining_ms = released_here ? 0 : state.remaining_ms(log);
  read_times(call);
  // The places of an earlier run have times of another clock.
  if (state.run_recorded()) {
    read_line(call);
  }
}

void Takeover::read_times(Call& call) {
  const Handover& last = read_handover(call, name_).value;
  if (!call.ok()) {
    return;
  }
  const bool current = last.describes(log.ownership());
  const Maybe<int64_t> changed_ms = current ? last.at_ms : log.record.deleted_at;
  label = current && remaining_ms > 0 ? last.label : Label();
  free_ms = remaining_ms > 0 || released_here
                ? still_held
                : state.free_ms(log, changed_ms.known ? now_ms() - changed_ms.value : changed_ms);
  first_read_ms_ = first_read_ms_ == 0 ? state.now_ms() : first_read_ms_;
  moved_ms_ = std::max(moved_ms_, state.now_ms() - std::max(free_ms, int64_t{0}));
}

// Whether a waiter for the lease keeps later ones waiting.
bool Takeover::counts(Waiter waiter) const {
  const int64_t now_ms = state.now_ms();
  if (waiter.is_campaign()) {
    // A campaign could not write its place while the file was locked, as by a holder of fence_lock.
    const int64_t usable_ms = std::min(free_ms, now_ms - candidate_.free_from_ms);
    if (!place_counts(silent_ms(waiter, now_ms), usable_ms)) {
      return false;
    }
  } else if (waiter.is_quiet()) {
    waiter.seen_ms = stalled_ms();
  }
  return is_waiting(waiter, now_ms + candidate_.later_ms, candidate_.free_from_ms);
}

// Whether the place is to be removed.
bool Takeover::is_passed(const Waiter& waiter) const {
  // Only a caller that has watched the line for a while knows that a silent waiter could have
  // written.
  const bool outwaited = waiter.awaits() == Awaited::lease && waiter.seq < own.seq && has_turn() &&
                         state.now_ms() - first_read_ms_ >= place_ms &&
                         state.now_ms() + candidate_.later_ms <= waiter.until_ms;
  return (waiter.is_campaign() || outwaited) && !counts(waiter);
}

// Reads up to the caller's own place.
void Takeover::read_line(Call& call) {
  // Those in line may be waiting for this very transaction.
  const bool passes_line =
      released_here || call.transaction().claims.find(name_.ns, name_.key) != nullptr;
  for_each_waiter(call, log.seal_key, line_name(), [&](const Waiter& waiter) {
    const bool campaign = waiter.is_campaign();
    if (campaign ? waiter.holder == candidate_.writer && state.now_ms() < waiter.until_ms
                 : waiter.seq == candidate_.seq) {
      own = waiter;
      return false;
    }
    if (waiter.awaits() != Awaited::lease) {
      return true;
    }
    moved_ms_ = waiter.is_quiet() ? moved_ms_ : std::max(moved_ms_, waiter.seen_ms);
    if (!counts(waiter)) {
      saw_passed_ = true;
      return true;
    }
    const bool is_ahead = campaign                       ? layer(Layer::keeps_line)
                          : is_nobody(candidate_.writer) ? layer(Layer::fair_queue)
                                                         : layer(Layer::acquirer_turn);
    ahead += is_ahead && !passes_line ? 1 : 0;
    campaigns_ahead += campaign ? 1 : 0;
    return true;
  });
}

void Takeover::write_place(Call& call) {
  own.since_ms = lease_waiter;
  if (has_place()) {
    // The transaction that takes the key may roll back, and would bring the passed places back.
    if (has_turn()) {
      remove_passed(call);
    }
    return update_waiter(call, log.seal_key, line_name(), own);
  }
  // A key that is held for months is never taken, so newcomers remove the expired places too.
  // A place that has only just expired may be that of a first waiter that found the file locked.
  remove_passed(call);
  own.seq = state.next_place(call);
  join_queue(call, log.seal_key, line_name(), own, state.now_ms() - passed_after_ms);
}

void Takeover::leave_line(Call& call) {
  if (has_place()) {
    leave_queue(call, line_name(), own);
  }
}

// Passed places would count again once the key is held.
void Takeover::remove_passed(Call& call) {
  bool has_removed = false;
  while (std::exchange(saw_passed_, false) && call.ok()) {
    Waiter found;
    for_each_waiter(call, log.seal_key, line_name(), [&](const Waiter& waiter) {
      found = waiter;
      saw_passed_ = is_passed(waiter);
      return !saw_passed_;
    });
    if (saw_passed_) {
      leave_queue(call, line_name(), found);
      has_removed = true;
    }
  }
  if (has_removed) {
    end_quiet(call);
  }
}

// A killed process may have had many places. Quiet ones would each hold up the free key in turn,
// but this way they expire together. A live waiter has place_ms to wake up and notice.
void Takeover::end_quiet(Call& call) {
  const int64_t awake_ms = state.now_ms() + place_ms;
  for_each_waiter(call, log.seal_key, line_name(), [&](Waiter waiter) {
    if (waiter.awaits() == Awaited::lease && !waiter.is_campaign() && waiter.is_quiet() &&
        awake_ms < waiter.seen_ms) {
      waiter.seen_ms = awake_ms;
      update_waiter(call, log.seal_key, line_name(), waiter);
    }
    return true;
  });
}

int64_t Takeover::next_epoch(Call& call) const {
  const int64_t floor = layer(Layer::floor_check) ? log.rule.floor : -1;
  int64_t epoch = 0;
  if (const Reason* reason = mint_epoch(log.ownership(), floor, &epoch)) {
    call.refuse(ownership_refusal(reason, log.ownership(), nobody));
  }
  return epoch;
}

void Takeover::take(Call& call, const Claimant& owner, int64_t lease_ms,
                    std::string_view own_label) {
  if (!call.ok()) {
    return;
  }
  const OwnerCall caller = {name_, owner};
  call.note_write();
  if (call.transaction().enlisted()) {
    call.connection()->lock_watch.keep(state.now_ms());
  }
  state.begin_run(call);
  leave_line(call);
  saw_passed_ |= has_place();  // The places behind its own have not been read.
  remove_passed(call);
  record_takeover(call, caller, own_label, log);
  take_over(call, caller, log);
  state.extend(call, name_, log, lease_ms);
  store_handover(call, name_, {owner.epoch, now_ms(), false, Label(own_label)});
  remember_claim(call, caller);
}

}  // namespace fence
