// delegation_assert: under which delegation the statements that follow in the transaction write to
// protected tables. No lock is taken, as by fence_assert.
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/txn/assertion.h"

namespace fence {

namespace {

// Of a key whose home is another database: what counts is the token that was accepted here.
bool judge_away(Connection* connection, const LockState& state, const LockCall& call,
                DelegationEnd* end, Failure* failure) noexcept {
  TokenFloor floor;
  if (!read_token_floor(connection, state.seal_key(), call.name, &floor, failure)) {
    return false;
  }
  const Reason* reason = judge_accepted(floor, call.by, state.home.membership().epoch);
  end->ms = INT64_MAX / 4;  // its home alone knows
  return reason == nullptr || refuse_floor(*reason, floor, call, failure);
}

bool judge_at_home(const LockState& state, const LockCall& call, DelegationEnd* end,
                   Failure* failure) noexcept {
  const Delegation& stored = state.delegation.state;
  const Reason* reason = judge_holder(stored, call.by, state.moment);
  end->ms = end_of(stored, state.moment);
  end->recalled = end->ms < stored.deadline_ms;
  return reason == nullptr || refuse_lock(*reason, state, call, failure);
}

bool assert_lock(Connection* connection, const LockCall& call, Arena* arena,
                 Failure* failure) noexcept {
  LockState state;
  if (!enter_block(connection, failure) || !read_home_now(connection, arena, &state, failure) ||
      !check_versions(state.home, failure) ||
      !connection->protected_tables.check_namespace(connection, call.name.scope, failure) ||
      !read_lock(connection, call.name, &state, failure) ||
      !check_generation(connection, state.home.control.generation, failure)) {
    return false;
  }
  const std::string_view home = state.home.home_of(call.name);
  const bool away = !home.empty() && home != state.home.stored.name;
  DelegationEnd end;
  if (!(away ? judge_away(connection, state, call, &end, failure)
             : judge_at_home(state, call, &end, failure))) {
    return false;
  }
  Transaction* transaction = &connection->transaction;
  const bool kept =
      transaction->locks.add(call.name.scope, call.name.key, end.packed(), transaction->level);
  if (!kept) {
    failure->out_of_memory();
  }
  return kept;
}

}  // namespace

// (scope, key, holder, token)
void delegation_assert(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  LockCall call;
  Failure failure;
  const CallScope scope(connection, &failure);
  read_token(values[3], &call.by);
  if (!scope.entered() || !read_lock_name(values, &call.name, &failure) ||
      !read_holder(values[2], &call.by.holder, &failure) ||
      !assert_lock(connection, call, &arena, &failure)) {
    name_lock(call.name, &failure);
    fail_assertion(context, connection, failure);
  }
}

}  // namespace fence
