// The calls of a holder other than renewal: grant, recall, assert and release.
#include "core/base/argument.h"
#include "sqlite_ext/delegation/grant.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/txn/feature_hooks.h"
#include "sqlite_ext/txn/function.h"

namespace fence {

namespace {

const Reason pinned = {
    Code::configuration,
    "cannot wait while a statement is reading a table, because it would not see later commits",
    "call the function in a SELECT without FROM while no other statement is active, or pass 0 as "
    "wait_ms"};

// (scope, key, holder, lease_ms, wait_ms[, request_id[, node[, membership_epoch]]])
GrantCall read_grant(SqlCall& call) {
  GrantCall wanted;
  wanted.lock.name = call.lock_name();
  wanted.lock.by.holder = call.writer(2, reasons::bad_holder);
  wanted.lease_ms = read_delegation_ms(call, 3);
  wanted.wait_ms = call.bounded(4, 0, most_wait_ms, reasons::bad_wait_ms);
  if (!call.is_null(5)) {
    wanted.request_id = call.name(5, reasons::bad_request_id);
  }
  if (!call.is_null(6)) {
    wanted.requester.node = call.name(6, reasons::bad_node);
  }
  if (!call.is_null(7)) {
    wanted.requester.epoch = read_membership_epoch(call, 7);
  }
  return wanted;
}

}  // namespace

// Gives the holder the record lock, and waits for it if necessary. Returns its token in JSON.
FENCE_FUNCTION(delegation_grant) {
  const GrantCall wanted = read_grant(call);
  check_no_transaction(call);
  if (wanted.wait_ms > 0) {
    // SQLite ends no snapshot while a statement is reading, in whatever schema.
    call.require(sqlite3_txn_state(call.db(), nullptr) == SQLITE_TXN_NONE, pinned);
  }
  Grant grant(wanted);
  grant.run(call);
  answer_grant(call, grant.state(), grant.answer());
}

// (scope, key): whether it is held. Its holder then has the grace time to finish.
FENCE_FUNCTION(delegation_recall) {
  const LockName name = call.lock_name();
  check_no_transaction(call);
  bool held = false;
  run_quickly(call, [&] {
    LockState state = read_home_now(call);
    check_home(call, state.home, name);
    read_lock(call, name, state);
    check_generation(call, state.home);
    Delegation& stored = state.delegation.state;
    held = is_held(stored, state.moment);
    if (held && stored.recalled_ms == 0) {
      stored.recalled_ms = state.moment.now_ms;
      store_delegation(call, state.seal_key(), name, state.delegation, true);
    }
  });
  call.result(held);
}

namespace {

DelegationEnd judge_at_home(Call& call, const LockCall& caller, const LockState& state) {
  const Delegation& stored = state.delegation.state;
  check_holder(call, judge_holder(stored, caller.by, state.moment), caller, stored);
  const int64_t end_ms = end_of(stored, state.moment);
  return {.ms = end_ms, .recalled = end_ms < stored.deadline_ms};
}

// If the key's home is another database, the token that was accepted here counts.
DelegationEnd judge_away(Call& call, const LockCall& caller, const LockState& state) {
  const TokenFloor floor = read_token_floor(call, state.seal_key(), caller.name);
  const int64_t epoch = state.home.membership().epoch;
  check_holder(call, judge_accepted(floor, caller.by, epoch), caller, floor);
  return {.ms = INT64_MAX / 4};  // Only its home knows when it ends.
}

}  // namespace

// (scope, key, holder, token) says under which delegation the rest of the transaction writes to
// protected tables. Like fence_assert, it takes no lock.
FENCE_FUNCTION(delegation_assert) {
  const LockCall caller{call.lock_name(), read_holding(call)};
  const LockName& name = caller.name;
  enter_block(call);
  LockState state = read_home_now(call);
  check_versions(call, state.home);
  check_protected_tables(call, name.scope);
  read_lock(call, name, state);
  check_generation(call, state.home);

  const std::string_view home = state.home.home_of(name);
  const bool is_away = !home.empty() && home != state.home.stored.name;
  const DelegationEnd end =
      is_away ? judge_away(call, caller, state) : judge_at_home(call, caller, state);
  if (call.ok()) {
    Transaction& transaction = call.transaction();
    call.require_memory(
        transaction.locks.add(name.scope, name.key, end.packed(), transaction.level));
  }
  doom_if_refused(call);
}

namespace {

// In the application's transaction, a release is a part of it. Nobody sees it before the COMMIT,
// which decides whether it is flushed, and a ROLLBACK or ROLLBACK TO takes it back. What the
// transaction has written by the token still commits.
void run_release(Call& call, Write write) {
  if (in_transaction(call.db())) {
    run_write(call, write);
  } else {
    run_quickly(call, write);
  }
}

// Returns whether the caller held the delegation that was read into the state.
bool release(Call& call, const LockCall& caller, LockState& state) {
  if (!may_release(state.delegation.state, caller.by, state.moment)) {
    return false;
  }
  state.delegation.state.released = true;
  call.note_write();
  store_released(call, state.seal_key(), caller.name, state.delegation);
  return true;
}

}  // namespace

// (scope, key, holder, token): whether the holder had it. A wrong token is an answer, not an error.
FENCE_FUNCTION(delegation_release) {
  const LockCall caller{call.lock_name(), read_holding(call)};
  // What dooms the transaction here is about the file. Only the call's own error names the lock.
  const About no_key(call, {});
  bool released = false;
  run_release(call, [&] {
    LockState state = read_home_now(call);
    read_lock(call, caller.name, state);
    check_generation(call, state.home);
    released = release(call, caller, state);
  });
  call.rename_refusal({caller.name.scope, caller.name.key});
  call.result(released);
}

// (holder): the number of delegations that were released.
FENCE_FUNCTION(delegation_release_all) {
  const WriterHash holder = call.writer(0, reasons::bad_holder);
  int64_t count = 0;
  run_release(call, [&] {
    LockState state = read_home_now(call);
    check_generation(call, state.home);
    const NamedDelegation* one = read_delegations_of(call, state.seal_key(), holder);
    for (; one != nullptr && call.ok(); one = one->next) {
      read_lock(call, one->name, state);
      count += release(call, holder_of(*one), state) ? 1 : 0;
    }
  });
  call.result(count);
}

}  // namespace fence
