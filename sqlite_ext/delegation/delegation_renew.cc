// delegation_renew and delegation_renew_all: a greater token and a later deadline, as long as
// nobody else wants the key.
#include "core/base/argument.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/delegation/delegation_store.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/delegation/waiter_store.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/functions.h"

namespace fence {

namespace {

// A renewal under way, of one key or of many.
struct Renewal {
  explicit Renewal(Connection* caller) noexcept : connection(caller) {}

  Connection* connection;
  int64_t lease_ms = 0;
  Arena arena;
  LockState state;
  bool flushed = false;      // now
  bool needs_flush = false;  // found out meanwhile
};

// May the holder renew what is in renewal->state? reason: nullptr, or why not.
bool judge(Renewal* renewal, const LockCall& call, const Reason** reason,
           Failure* failure) noexcept {
  const LockState& state = renewal->state;
  Queue queue;
  if (!read_queue(renewal->connection, state.seal_key(), call.name, 0, state.moment.now_ms, 0,
                  &queue, failure)) {
    return false;
  }
  *reason = judge_renewal(state.delegation.state, call.by, queue.others > 0, state.moment);
  return true;
}

bool renew_stored(Renewal* renewal, const LockName& name, Failure* failure) noexcept {
  LockState* state = &renewal->state;
  int64_t counter = 0;
  if (is_longest(state->scope, renewal->lease_ms)) {
    renewal->needs_flush = true;
    if (!renewal->flushed) {
      return false;
    }
    state->scope.note_lease(renewal->lease_ms, state->home.life.incarnation);
    if (!store_scope(renewal->connection, state->seal_key(), name.scope, state->scope, true,
                     failure)) {
      return false;
    }
  }
  if (!next_counter(state, &counter, failure)) {
    return false;
  }
  renew(counter, renewal->lease_ms, state->moment, &state->delegation.state);
  return store_delegation(renewal->connection, state->seal_key(), name, state->delegation, true,
                          failure);
}

bool renew_one(Renewal* renewal, const LockCall& call, Failure* failure) noexcept {
  Connection* connection = renewal->connection;
  LockState* state = &renewal->state;
  const Reason* reason = nullptr;
  *state = LockState();
  if (!read_home_now(connection, &renewal->arena, state, failure) ||
      !check_home(*state, call.name, failure) ||
      !read_lock(connection, call.name, state, failure) ||
      !check_generation(connection, state->home.control.generation, failure) ||
      !judge(renewal, call, &reason, failure)) {
    return false;
  }
  if (reason != nullptr) {
    return refuse_lock(*reason, *state, call, failure);
  }
  return renew_stored(renewal, call.name, failure) && store_life(connection, state->home, failure);
}

}  // namespace

// (scope, key, holder, token, lease_ms)
void delegation_renew(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Renewal renewal(connection);
  LockCall call;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto read = [&] {
    read_token(values[3], &call.by);
    return read_lock_name(connection, values, &call.name, &failure) &&
           read_holder(values[2], &call.by.holder, &failure) &&
           read_lease(values[4], &renewal.lease_ms, &failure);
  };
  const auto write = [&](Failure* refused) { return renew_one(&renewal, call, refused); };
  if (!scope.entered() || !read() || !check_no_transaction(connection, &failure) ||
      !run_lease(connection, &renewal.flushed, &renewal.needs_flush, write, &failure)) {
    name_lock(call.name, &failure);
    failure.raise(context);
    return;
  }
  note_life(connection, renewal.state.home.life);
  renewal.state.delegation.state.recovery = false;  // that was said with the grant
  answer_grant(context, renewal.state, receipt_for(renewal.state.delegation.state));
}

namespace {

// Renews what can be, and takes the others out of the list.
bool renew_each(Renewal* renewal, const WriterHash& holder, NamedDelegation** first,
                Failure* failure) noexcept {
  Connection* connection = renewal->connection;
  LockState* state = &renewal->state;
  *state = LockState();
  if (!read_home_now(connection, &renewal->arena, state, failure) ||
      !check_generation(connection, state->home.control.generation, failure) ||
      !read_delegations_of(connection, state->seal_key(), holder, &renewal->arena, first,
                           failure)) {
    return false;
  }
  for (NamedDelegation** at = first; *at != nullptr;) {
    NamedDelegation* one = *at;
    const LockCall call{one->name, {holder, one->stored.state.token(), true}};
    const Reason* reason = nullptr;
    if (!read_lock(connection, one->name, state, failure) ||
        !judge(renewal, call, &reason, failure)) {
      return false;
    }
    if (reason != nullptr || !state->home.arbitrates(one->name)) {
      *at = one->next;
      continue;
    }
    if (!renew_stored(renewal, one->name, failure)) {
      return false;
    }
    one->stored = state->delegation;
    at = &one->next;
  }
  return *first == nullptr || store_life(connection, state->home, failure);
}

void answer_renewed(sqlite3_context* context, const NamedDelegation* first,
                    const LockState& state) noexcept {
  JsonResult json(context);
  json.put("[");
  for (const NamedDelegation* one = first; one != nullptr; one = one->next) {
    const Delegation& renewed = one->stored.state;
    put_renewed(one->name.scope, one->name.key, renewed.token(),
                renewed.deadline_ms - state.moment.now_ms, &json);
  }
  json.put("]");
  json.finish();
}

}  // namespace

// (holder, lease_ms)
void delegation_renew_all(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Renewal renewal(connection);
  WriterHash holder{};
  NamedDelegation* first = nullptr;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](Failure* refused) {
    return renew_each(&renewal, holder, &first, refused);
  };
  if (!scope.entered() || !read_holder(values[0], &holder, &failure) ||
      !read_lease(values[1], &renewal.lease_ms, &failure) ||
      !check_no_transaction(connection, &failure) ||
      !run_lease(connection, &renewal.flushed, &renewal.needs_flush, write, &failure)) {
    failure.raise(context);
    return;
  }
  note_life(connection, renewal.state.home.life);
  answer_renewed(context, first, renewal.state);
}

}  // namespace fence
