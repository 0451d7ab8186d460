// The calls of a holder other than renewal: grant, recall, pending, assert and release.
#include "core/base/argument.h"
#include "sqlite_ext/delegation/delegation_store.h"
#include "sqlite_ext/delegation/grant.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/virtual_table.h"
#include "sqlite_ext/txn/transaction.h"

namespace fence {

// The calls of who wants a record lock: delegation_grant and delegation_recall.

namespace {

const Reason pinned = {
    Code::configuration,
    "cannot wait while a statement is reading a table, because it would not see later commits",
    "call the function in a SELECT without FROM while no other statement is active, or pass 0 as "
    "wait_ms"};

bool refuse(const Reason& reason, Failure* failure) noexcept {
  failure->refuse(reason);
  return false;
}

bool read_optional(int count, sqlite3_value** values, int at, const Reason& fault,
                   std::string_view* text, Failure* failure) noexcept {
  return count <= at || sqlite3_value_type(values[at]) == SQLITE_NULL ||
         read_name(values[at], fault, text, failure);
}

// (scope, key, holder, lease_ms, wait_ms[, request_id[, node[, membership_epoch]]])
bool read_grant(Connection* connection, int count, sqlite3_value** values, GrantCall* call,
                Failure* failure) noexcept {
  if (!read_lock_name(connection, values, &call->lock.name, failure) ||
      !read_holder(values[2], &call->lock.by.holder, failure) ||
      !read_lease(values[3], &call->lease_ms, failure) ||
      !read_number(values[4], reasons::bad_wait_ms, &call->wait_ms, failure) ||
      (call->wait_ms > most_wait_ms && !refuse(reasons::bad_wait_ms, failure)) ||
      !read_optional(count, values, 5, reasons::bad_request_id, &call->request, failure) ||
      !read_optional(count, values, 6, reasons::bad_node, &call->requester.node, failure)) {
    return false;
  }
  int64_t epoch = 0;
  if (count < 8 || sqlite3_value_type(values[7]) == SQLITE_NULL) {
    return true;
  }
  if (!read_number(values[7], reasons::bad_membership_epoch, &epoch, failure) ||
      (epoch < 1 && !refuse(reasons::bad_membership_epoch, failure))) {
    return false;
  }
  call->requester.epoch = epoch;
  return true;
}

// Of any schema: SQLite ends no snapshot while a statement reads one.
bool check_can_wait(Connection* connection, const GrantCall& call, Failure* failure) noexcept {
  return call.wait_ms == 0 || sqlite3_txn_state(connection->db, nullptr) == SQLITE_TXN_NONE ||
         refuse(pinned, failure);
}

}  // namespace

void delegation_grant(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  GrantCall call;
  Grant grant(connection, call);
  Failure failure;
  const CallScope scope(connection, &failure);
  if (!scope.entered() || !read_grant(connection, count, values, &call, &failure) ||
      !check_no_transaction(connection, &failure) || !check_can_wait(connection, call, &failure) ||
      !grant.run(&failure)) {
    name_lock(call.lock.name, &failure);
    failure.raise(context);
    return;
  }
  answer_grant(context, grant.state(), grant.answer());
}

// (scope, key): is it held? Its holder then has the grace time to finish.
void delegation_recall(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  LockState state;
  LockName name;
  bool held = false;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto recall = [&](WriteProgress*, Failure* refused) {
    Delegation* stored = &state.delegation.state;
    if (!read_home_now(connection, &arena, &state, refused) || !check_home(state, name, refused) ||
        !read_lock(connection, name, &state, refused) ||
        !check_generation(connection, state.home.control.generation, refused)) {
      return false;
    }
    held = is_held(*stored, state.moment);
    if (!held || stored->recalled_ms != 0) {
      return true;
    }
    stored->recalled_ms = state.moment.now_ms;
    return store_delegation(connection, state.seal_key(), name, state.delegation, true, refused);
  };
  if (!scope.entered() || !read_lock_name(connection, values, &name, &failure) ||
      !check_no_transaction(connection, &failure) || !run_quickly(connection, recall, &failure)) {
    name_lock(name, &failure);
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, held ? 1 : 0);
}

// delegation_pending(holder): the delegations that are asked back from him, to be polled.

namespace {

const Reason holder_not_given = {Code::out_of_range, "delegation_pending requires a holder",
                                 "SELECT scope, key, token FROM delegation_pending(holder)"};

// What is held still, as end_of in core says: a recall revokes nothing whose effects are external.
struct PendingTable : RowsTable<PendingTable> {
  static constexpr const char* columns =
      "CREATE TABLE x(scope TEXT, key TEXT, token TEXT, holder TEXT HIDDEN)";
  static constexpr int visible_columns = 3;
  static constexpr int argument_count = 1;

  static bool start(Connection* connection, const Arguments<argument_count>& arguments,
                    RowsCursor* cursor, Failure* failure) noexcept {
    Arena arena;
    LockState state;
    WriterHash holder{};
    std::string_view spelled;
    if (arguments.values[0] == nullptr) {
      failure->refuse(holder_not_given);
      return false;
    }
    if (!read_holder(arguments.values[0], &holder, failure) ||
        !read_bytes(arguments.values[0], reasons::bad_holder, &spelled, failure) ||
        !read_home_now(connection, &arena, &state, failure) ||
        !open_rows(connection, Sql::pending, cursor, failure)) {
      return false;
    }
    const Moment& moment = state.moment;
    bind_copy(cursor->rows, 1, spelled);
    sqlite3_bind_blob(cursor->rows, 2, holder.bytes, sizeof holder.bytes, SQLITE_TRANSIENT);
    sqlite3_bind_int64(cursor->rows, 3, moment.reign.epoch);
    sqlite3_bind_int64(cursor->rows, 4, moment.reign.incarnation);
    sqlite3_bind_int64(cursor->rows, 5, moment.now_ms);
    sqlite3_bind_int64(cursor->rows, 6, moment.patience.grace_ms);
    sqlite3_bind_int64(cursor->rows, 7, place_ms);
    return true;
  }
};

}  // namespace

int register_pending_table(Connection* connection) noexcept {
  return register_module<PendingTable>(connection, "delegation_pending");
}

// delegation_assert: under which delegation the statements that follow in the transaction write to
// protected tables. No lock is taken, as by fence_assert.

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
  if (!scope.entered() || !read_lock_name(connection, values, &call.name, &failure) ||
      !read_holder(values[2], &call.by.holder, &failure) ||
      !assert_lock(connection, call, &arena, &failure)) {
    name_lock(call.name, &failure);
    fail_assertion(context, connection, failure);
  }
}

// delegation_release and delegation_release_all. In a transaction of the application's they are
// part of it: a ROLLBACK, also one to a savepoint, takes them back, and nobody sees them before its
// COMMIT. What it has written by the token still commits.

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
  return store_released(connection, state->seal_key(), call.name, state->delegation, failure);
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
  if (!scope.entered() || !read_lock_name(connection, values, &call.name, &failure) ||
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
