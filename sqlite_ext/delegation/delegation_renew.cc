// delegation_renew and delegation_renew_all give a greater token and a later deadline, as long as
// nobody else wants the key.
#include "core/base/argument.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/delegation/waiter_store.h"
#include "sqlite_ext/txn/function.h"

namespace fence {

namespace {

// Runs write(is_flushed) without a flush, and again with one if it needs that.
void run_renewal(Call& call, FunctionRef<WriteOutcome(bool)> write) {
  check_no_transaction(call);
  if (run_quickly(call, [&] { return write(false); }) == WriteOutcome::needs_flush) {
    run_alone(call, [&] { write(true); });
  }
}

// Says why the caller may not renew the delegation in the state, or returns null if it may.
const Reason* judge(Call& call, const LockCall& caller, const LockState& state) {
  const Queue queue = read_queue(call, state.seal_key(), caller.name, 0, state.moment.now_ms, 0);
  return judge_renewal(state.delegation.state, caller.by, queue.others > 0, state.moment);
}

// The caller then stores the life.
WriteOutcome renew_stored(Call& call, const LockName& name, int64_t lease_ms, bool is_flushed,
                          LockState& state) {
  if (is_longest(state.scope, lease_ms)) {
    if (!is_flushed) {
      return WriteOutcome::needs_flush;
    }
    store_longest(call, name.scope, lease_ms, state);
  }
  const int64_t counter = next_counter(call, state);
  renew(counter, lease_ms, state.moment, &state.delegation.state);
  store_delegation(call, state.seal_key(), name, state.delegation, true);
  return WriteOutcome::done;
}

// Renews those of the list that can be renewed, and takes the others out of it.
WriteOutcome renew_each(Call& call, NamedDelegation*& list, int64_t lease_ms, bool is_flushed,
                        LockState& state) {
  for (NamedDelegation** link = &list; *link != nullptr && call.ok();) {
    NamedDelegation& one = **link;
    read_lock(call, one.name, state);
    if (judge(call, holder_of(one), state) != nullptr || !state.home.arbitrates(one.name)) {
      *link = one.next;
      continue;
    }
    if (renew_stored(call, one.name, lease_ms, is_flushed, state) == WriteOutcome::needs_flush) {
      return WriteOutcome::needs_flush;
    }
    one.stored = state.delegation;
    link = &one.next;
  }
  if (list != nullptr) {
    store_life(call, state.home);
  }
  return WriteOutcome::done;
}

void answer_renewed(SqlCall& call, const NamedDelegation* list, int64_t now_ms) {
  if (!call.ok()) {
    return;
  }
  JsonResult json(call.context());
  json.put("[");
  for (const NamedDelegation* one = list; one != nullptr; one = one->next) {
    const Delegation& renewed = one->stored.state;
    put_renewed(one->name.scope, one->name.key, renewed.token(), renewed.deadline_ms - now_ms,
                &json);
  }
  json.put("]");
  json.finish();
}

}  // namespace

// (scope, key, holder, token, lease_ms): the same JSON as for a grant.
FENCE_FUNCTION(delegation_renew) {
  const LockCall caller{call.lock_name(), read_holding(call)};
  const int64_t lease_ms = read_delegation_ms(call, 4);
  LockState state;
  run_renewal(call, [&](bool is_flushed) {
    state = read_home_now(call);
    check_home(call, state.home, caller.name);
    read_lock(call, caller.name, state);
    check_generation(call, state.home);
    check_holder(call, judge(call, caller, state), caller, state.delegation.state);
    const WriteOutcome outcome = renew_stored(call, caller.name, lease_ms, is_flushed, state);
    if (outcome == WriteOutcome::done) {
      store_life(call, state.home);
    }
    return outcome;
  });
  note_life(call, state.home.life);
  GrantReceipt answer = receipt_for(state.delegation.state);
  answer.recovery = false;  // The grant has already reported that.
  answer_grant(call, state, answer);
}

// (holder, lease_ms): a JSON array of the delegations that were renewed.
FENCE_FUNCTION(delegation_renew_all) {
  const WriterHash holder = call.writer(0, reasons::bad_holder);
  const int64_t lease_ms = read_delegation_ms(call, 1);
  LockState state;
  NamedDelegation* list = nullptr;
  run_renewal(call, [&](bool is_flushed) {
    state = read_home_now(call);
    check_generation(call, state.home);
    list = read_delegations_of(call, state.seal_key(), holder);
    return renew_each(call, list, lease_ms, is_flushed, state);
  });
  note_life(call, state.home.life);
  answer_renewed(call, list, state.moment.now_ms);
}

}  // namespace fence
