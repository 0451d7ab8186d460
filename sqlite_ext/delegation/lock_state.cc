#include "sqlite_ext/delegation/lock_state.h"

#include <algorithm>

#include "core/base/argument.h"
#include "sqlite_ext/base/json_text.h"

namespace fence {

namespace {

Refusal refusal_about(const Reason& reason, const LockName& name) {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.ns = name.scope;
  refusal.key = name.key;
  refusal.of_delegation = true;
  return refusal;
}

// The holder is null if nothing is stored.
void refuse_holder(Call& call, const Reason& reason, const LockCall& caller,
                   const WriterHash* holder, const Token& token) {
  Refusal refusal = refusal_about(reason, caller.name);
  refusal.asserted_writer = caller.by.holder;
  if (caller.by.sound && caller.by.token.epoch > 0) {
    refusal.asserted_token = caller.by.token;
  }
  if (holder != nullptr) {
    refusal.stored_writer = *holder;
  }
  if (holder != nullptr && token.epoch > 0) {
    refusal.stored_token = token;
  }
  call.refuse(refusal);
}

}  // namespace

Holding read_holding(SqlCall& call) {
  Holding by;
  by.holder = call.writer(2, reasons::bad_holder);
  by.sound = parse_token(call.text(3), &by.token);
  return by;
}

int64_t read_delegation_ms(SqlCall& call, int argument) {
  return call.bounded(argument, least_delegation_ms, most_delegation_ms,
                      reasons::bad_delegation_ms);
}

int64_t read_membership_epoch(SqlCall& call, int argument) {
  return call.bounded(argument, 1, INT64_MAX, reasons::bad_membership_epoch);
}

LockState read_home_now(Call& call, Arena& texts) {
  LockState state{.home = read_home(call, texts)};
  state.life_goes_on = is_current_life(call, state.home.life);
  state.moment.patience.grace_ms = read_setting(call, "recall_grace");
  state.moment.patience.skew_ms = read_setting(call, "lease_skew");
  // No token of a life that is over counts, even before a new life has begun.
  state.moment.reign = state.life_goes_on ? state.home.reign() : Reign();
  state.moment.now_ms = boot_ms();
  return state;
}

void read_lock(Call& call, const LockName& name, LockState& state) {
  state.scope = read_scope(call, state.seal_key(), name.scope).value_or(StoredScope());
  state.delegation = read_delegation(call, state.seal_key(), name);
  state.moment.effects = state.scope.effects;
}

void check_versions(Call& call, const Home& home) { call.check(judge_versions(home.membership())); }

void check_home(Call& call, const Home& home, const LockName& name, const Requester& requester) {
  check_versions(call, home);
  const std::string_view own = home.stored.name;
  const std::string_view arbiter = home.home_of(name);
  if (const Reason* reason = judge_request(home.membership(), own, arbiter, requester)) {
    Refusal refusal = refusal_about(*reason, name);
    refusal.number = home.membership().epoch;
    refusal.home = arbiter == own ? std::string_view() : arbiter;
    call.refuse(refusal);
  }
}

void check_home(Call& call, const Home& home, const LockName& name) {
  Home for_any_node = home;
  for_any_node.stored.membership.any_node = true;
  check_home(call, for_any_node, name, Requester());
}

void check_holder(Call& call, const Reason* verdict, const LockCall& caller,
                  const Delegation& stored) {
  if (verdict != nullptr) {
    refuse_holder(call, *verdict, caller, stored.exists ? &stored.holder : nullptr, stored.token());
  }
}

void check_holder(Call& call, const Reason* verdict, const LockCall& caller,
                  const TokenFloor& floor) {
  if (verdict != nullptr) {
    refuse_holder(call, *verdict, caller, floor.exists ? &floor.holder : nullptr, floor.token);
  }
}

int64_t next_counter(Call& call, LockState& state) {
  int64_t& counter = state.home.life.counter;
  if (counter == INT64_MAX) {
    call.refuse(reasons::corrupt_delegations);
    return 0;
  }
  ++counter;
  call.check(judge_counter(counter, state.delegation.state, 0, state.moment));
  return counter;
}

void store_longest(Call& call, std::string_view scope, int64_t lease_ms, LockState& state) {
  state.scope.note_lease(lease_ms, state.home.life.incarnation);
  store_scope(call, state.seal_key(), scope, state.scope, true);
}

void answer_grant(SqlCall& call, const LockState& state, const GrantReceipt& answer) {
  if (!call.ok()) {
    return;
  }
  const int64_t end_ms = std::min(answer.deadline_ms, end_of(state.delegation.state, state.moment));
  JsonResult json(call.context());
  put_grant(answer.token, end_ms - state.moment.now_ms, answer.recovery, state.home.stored.name,
            &json);
  json.finish();
}

}  // namespace fence
