#include "sqlite_ext/lease/takeover.h"

#include <algorithm>

#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/txn/history.h"

namespace fence {

bool Takeover::read(Connection* connection, const Candidate& candidate, Failure* failure,
                    ModeRule rule) noexcept {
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
         (!state.run_recorded() || read_line(connection, candidate, failure));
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
  return true;
}

bool Takeover::is_passed(const Waiter& waiter) const noexcept {
  return waiter.is_campaign() && !place_counts(silent_ms(waiter, state.now_ms()), free_ms);
}

bool Takeover::read_line(Connection* connection, const Candidate& candidate,
                         Failure* failure) noexcept {
  // Those in line may be waiting for this very transaction.
  const bool passes_line =
      released_here || connection->transaction.claims.find(name_.ns, name_.key) != nullptr;
  const auto count = [&](const Waiter& waiter) {
    const bool campaign = waiter.is_campaign();
    if (campaign ? waiter.holder == candidate.writer && state.now_ms() < waiter.until_ms
                 : waiter.seq == candidate.seq) {
      own = waiter;
    } else if (is_passed(waiter)) {
      saw_passed_ = true;
    } else if (!has_place() && waiter.awaits() == Awaited::lease &&
               is_waiting(waiter, state.now_ms() + candidate.later_ms, candidate.free_from_ms)) {
      const bool counts = campaign                      ? layer(Layer::keeps_line)
                          : is_nobody(candidate.writer) ? layer(Layer::fair_queue)
                                                        : layer(Layer::acquirer_turn);
      ahead += counts && !passes_line ? 1 : 0;
      campaigns_ahead += campaign ? 1 : 0;
    }
    return true;
  };
  return for_each_waiter(connection, log.seal_key, line_name(), count, failure);
}

bool Takeover::write_place(Connection* connection, Failure* failure) noexcept {
  own.since_ms = lease_waiter;
  if (has_place()) {
    return update_waiter(connection, log.seal_key, line_name(), own, failure);
  }
  // A key that is held for months is never taken, so newcomers remove the expired places too.
  return remove_passed(connection, failure) && state.next_place(connection, &own.seq, failure) &&
         join_queue(connection, log.seal_key, line_name(), own, state.now_ms(), failure);
}

bool Takeover::leave_line(Connection* connection, Failure* failure) noexcept {
  return !has_place() || leave_queue(connection, log.seal_key, line_name(), own, failure);
}

// They would count again once the key is held.
bool Takeover::remove_passed(Connection* connection, Failure* failure) noexcept {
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
  }
  return true;
}

bool Takeover::take(Connection* connection, const WriterHash& writer, int64_t lease_ms,
                    std::string_view own_label, WriteProgress* progress,
                    Failure* failure) noexcept {
  OwnerCall call = {name_, {0, writer}};
  const int64_t floor = layer(Layer::floor_check) ? log.rule.floor : -1;
  if (const Reason* reason = mint_epoch(log.ownership(), floor, &call.claimant.epoch)) {
    failure->refuse(ownership_refusal(reason, log.ownership(), nobody));
    return false;
  }
  progress->partial = true;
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
