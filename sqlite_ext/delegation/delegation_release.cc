// delegation_release and delegation_release_all. In a transaction of the application's they are
// part of it: a ROLLBACK, also one to a savepoint, takes them back, and nobody sees them before its
// COMMIT. What it has written by the token still commits.
#include "core/base/argument.h"
#include "sqlite_ext/delegation/lock_transaction.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/functions.h"

namespace fence {

namespace {

// Whoever commits with it decides whether it is flushed.
template <typename Write>
bool run_release(Connection* connection, Write write, Failure* failure) noexcept {
  return in_transaction(connection->db)
             ? run_write(
                   connection, [](Failure*) { return true; }, write, failure)
             : run_quickly(connection, write, failure);
}

bool release_stored(Connection* connection, const LockCall& call, LockState* state,
                    WriteProgress* progress, bool* released, Failure* failure) noexcept {
  Delegation* stored = &state->delegation.state;
  *released = may_release(*stored, call.by, state->moment);
  if (!*released) {
    return true;
  }
  stored->released = true;
  progress->partial = true;
  return store_delegation(connection, state->seal_key(), call.name, state->delegation, true,
                          failure);
}

}  // namespace

// (scope, key, holder, token): was it his? A wrong token is an answer, not an error.
void delegation_release(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  LockCall call;
  bool released = false;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress* progress, Failure* refused) {
    LockState state;
    return read_home_now(connection, &arena, &state, refused) &&
           read_lock(connection, call.name, &state, refused) &&
           check_generation(connection, state.home.control.generation, refused) &&
           release_stored(connection, call, &state, progress, &released, refused);
  };
  read_token(values[3], &call.by);
  if (!scope.entered() || !read_lock_name(values, &call.name, &failure) ||
      !read_holder(values[2], &call.by.holder, &failure) ||
      !run_release(connection, write, &failure)) {
    name_lock(call.name, &failure);
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, released ? 1 : 0);
}

// (holder): how many.
void delegation_release_all(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  WriterHash holder{};
  int64_t count = 0;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress* progress, Failure* refused) {
    LockState state;
    NamedDelegation* one = nullptr;
    if (!read_home_now(connection, &arena, &state, refused) ||
        !check_generation(connection, state.home.control.generation, refused) ||
        !read_delegations_of(connection, state.seal_key(), holder, &arena, &one, refused)) {
      return false;
    }
    for (; one != nullptr; one = one->next) {
      const LockCall call{one->name, {holder, one->stored.state.token(), true}};
      bool released = false;
      if (!read_lock(connection, one->name, &state, refused) ||
          !release_stored(connection, call, &state, progress, &released, refused)) {
        return false;
      }
      count += released ? 1 : 0;
    }
    return true;
  };
  if (!scope.entered() || !read_holder(values[0], &holder, &failure) ||
      !run_release(connection, write, &failure)) {
    failure.raise(context);
    return;
  }
  sqlite3_result_int64(context, count);
}

}  // namespace fence
