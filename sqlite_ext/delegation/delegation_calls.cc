// The calls of who wants a record lock: delegation_grant and delegation_recall.
#include "core/base/argument.h"
#include "sqlite_ext/delegation/grant.h"
#include "sqlite_ext/delegation/lock_transaction.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/functions.h"

namespace fence {

namespace {

const Reason pinned = {
    Code::configuration,
    "a statement that reads a table sees no later commit, so it cannot wait for one",
    "call it in a SELECT without FROM while no other statement is open, or with wait_ms 0"};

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
bool read_grant(int count, sqlite3_value** values, GrantCall* call, Failure* failure) noexcept {
  if (!read_lock_name(values, &call->lock.name, failure) ||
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
  if (!scope.entered() || !read_grant(count, values, &call, &failure) ||
      !check_no_transaction(connection, &failure) || !check_can_wait(connection, call, &failure) ||
      !grant.run(&failure)) {
    name_lock(call.lock.name, &failure);
    failure.raise(context);
    return;
  }
  answer_grant(context, grant.state());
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
  if (!scope.entered() || !read_lock_name(values, &name, &failure) ||
      !check_no_transaction(connection, &failure) || !run_quickly(connection, recall, &failure)) {
    name_lock(name, &failure);
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, held ? 1 : 0);
}

}  // namespace fence
