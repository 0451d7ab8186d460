#include "sqlite_ext/lease/takeover.h"

#include <algorithm>

#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/txn/history.h"

namespace fence {

bool Takeover::read(Connection* connection, const Candidate& candidate, Failure* failure,
                    ModeRule rule) noexcept {
  candidate_ = candidate;
  log = LogState();
  own = Waiter();
  ahead = campaigns_ahead = 0;
  saw_passed_ = false;
  if (!read_log(connection, {name_, {}}, rule, &log, failure) ||
      (rule == nullptr && !passes(judge_acquire_rule(log.rule), failure)) ||
      !state.read(connection, name_, log, failure)) {
    return false;
  }
  const int64_t* released = connection->transaction.releases.find(name_.ns, name_.key);
  released_here = released != nullptr && *released == log.record.epoch;
  remaining_ms = released_here ? 0 : state.remaining_ms(log);
  // The places of an earlier run have times of another clock.
  return read_times(connection, failure) &&
         (!state.run_recorded() || read_line(connection, failure));
}

bool Takeover::read_times(Connection* connection, Failure* failure) noexcept {
  Maybe<Handover> last;
  if (!read_handover(connection, name_, &last, failure)) {
    return false;
  }
  const bool current = last.value.describes(log.ownership());
  const Maybe<int64_t> changed_ms = current ? last.value.at_ms : log.record.deleted_at;
  label = current && remaining_ms > 0 ? last.value.label : Label();
  free_ms = remaining_ms > 0 || released_here
                ? still_held
                : state.free_ms(log, changed_ms.known ? now_ms() - changed_ms.value : changed_ms);
  first_read_ms_ = first_read_ms_ == 0 ? state.now_ms() : first_read_ms_;
  moved_ms_ = std::max(moved_ms_, state.now_ms() - std::max(free_ms, int64_t{0}));
  return true;
}

// Whether a waiter for the lease keeps later ones waiting.
bool Takeover::counts(Waiter waiter) const noexcept {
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
bool Takeover::is_passed(const Waiter& waiter) const noexcept {
  // Only a caller that has watched the line for a while knows that a silent waiter could have
  // written.
  const bool outwaited = waiter.awaits() == Awaited::lease && waiter.seq < own.seq && has_turn() &&
                         state.now_ms() - first_read_ms_ >= place_ms &&
                         state.now_ms() + candidate_.later_ms <= waiter.until_ms;
  return (waiter.is_campaign() || outwaited) && !counts(waiter);
}

// Stops at the caller's own place.
bool Takeover::read_line(Connection* connection, Failure* failure) noexcept {
  // Those in line may be waiting for this very transaction.
  const bool passes_line =
      released_here || connection->transaction.claims.find(name_.ns, name_.key) != nullptr;
  const auto count = [&](const Waiter& waiter) {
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
  };
  return for_each_waiter(connection, log.seal_key, line_name(), count, failure);
}

bool Takeover::write_place(Connection* connection, Failure* failure) noexcept {
  own.since_ms = lease_waiter;
  if (has_place()) {
    // The transaction that takes the key may roll back, and would bring the passed places back.
    return (!has_turn() || remove_passed(connection, failure)) &&
           update_waiter(connection, log.seal_key, line_name(), own, failure);
  }
  // A key that is held for months is never taken, so newcomers remove the expired places too.
  // A place that has only just expired may be that of a first waiter that found the file locked.
  return remove_passed(connection, failure) && state.next_place(connection, &own.seq, failure) &&
         join_queue(connection, log.seal_key, line_name(), own, state.now_ms() - passed_after_ms,
                    failure);
}

bool Takeover::leave_line(Connection* connection, Failure* failure) noexcept {
  return !has_place() || leave_queue(connection, log.seal_key, line_name(), own, failure);
}

// They would count again once the key is held.
bool Takeover::remove_passed(Connection* connection, Failure* failure) noexcept {
  bool removed = false;
  while (saw_passed_) {
    Waiter found;
    const auto find = [&](const Waiter& waiter) {
      found = waiter;
      saw_passed_ = is_passed(waiter);
      return !saw_passed_;
    };
    saw_passed_ = false;
    if (!for_each_waiter(connection, log.seal_key, line_name(), find, failure) ||
        (saw_passed_ && !leave_queue(connection, log.seal_key, line_name(), found, failure))) {
      return false;
    }
    removed |= saw_passed_;
  }
  return !removed || end_quiet(connection, failure);
}

// A killed process may have had many places. Quiet ones would each hold up the free key in turn,
// but this way they expire together. A live waiter has place_ms to wake up and notice.
bool Takeover::end_quiet(Connection* connection, Failure* failure) noexcept {
  const int64_t awake_ms = state.now_ms() + place_ms;
  bool stored = true;
  const auto wake = [&](Waiter waiter) {
    if (waiter.awaits() == Awaited::lease && !waiter.is_campaign() && waiter.is_quiet() &&
        awake_ms < waiter.seen_ms) {
      waiter.seen_ms = awake_ms;
      stored = update_waiter(connection, log.seal_key, line_name(), waiter, failure);
    }
    return stored;
  };
  return for_each_waiter(connection, log.seal_key, line_name(), wake, failure) && stored;
}

bool Takeover::next_epoch(int64_t* epoch, Failure* failure) const noexcept {
  const int64_t floor = layer(Layer::floor_check) ? log.rule.floor : -1;
  if (const Reason* reason = mint_epoch(log.ownership(), floor, epoch)) {
    failure->refuse(ownership_refusal(reason, log.ownership(), nobody));
    return false;
  }
  return true;
}

bool Takeover::take(Connection* connection, const Claimant& owner, int64_t lease_ms,
                    std::string_view own_label, WriteProgress* progress,
                    Failure* failure) noexcept {
  const OwnerCall call = {name_, owner};
  progress->partial = true;
  if (connection->transaction.enlisted()) {
    connection->lock_watch.keep(state.now_ms());
  }
  saw_passed_ |= has_place();  // The places behind its own have not been read.
  return state.begin_run(connection, failure) && leave_line(connection, failure) &&
         remove_passed(connection, failure) &&
         record_takeover(connection, call, own_label, log, failure) &&
         take_over(connection, call, &log, failure) &&
         state.extend(connection, name_, log, lease_ms, failure) &&
         store_handover(connection, name_, {call.claimant.epoch, now_ms(), false, Label(own_label)},
                        failure) &&
         remember_claim(connection, call, failure);
}

}  // namespace fence
