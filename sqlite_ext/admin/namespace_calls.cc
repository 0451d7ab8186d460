// fence_namespace_set: how the writes to a namespace are fenced.
#include "core/base/argument.h"
#include "core/state/mode.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/shard/shard_binding.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/state/namespace_store.h"
#include "sqlite_ext/state/protection_store.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

struct NamespaceCall {
  std::string_view ns;
  NamespaceRule rule;      // all but its floor
  std::string_view space;  // empty: none
  bool keeps_space = false;
};

bool refuse(Failure* failure, const Reason& reason) noexcept {
  failure->refuse(reason);
  return false;
}

// (namespace, mode[, identical_repeat[, shard_space]])
bool read_call(int count, sqlite3_value** values, NamespaceCall* call, Failure* failure) noexcept {
  std::string_view mode;
  if (!read_name(values[0], reasons::bad_namespace, &call->ns, failure)) {
    return false;
  }
  if (sqlite3_value_type(values[1]) != SQLITE_TEXT ||
      !read_bytes(values[1], reasons::bad_mode, &mode, failure) ||
      !parse_mode(mode, &call->rule.mode)) {
    return refuse(failure, reasons::bad_mode);
  }
  if (count > 2) {
    int64_t number = 0;
    if (!read_number(values[2], reasons::bad_identical_repeat, &number, failure) || number > 1) {
      return refuse(failure, reasons::bad_identical_repeat);
    }
    call->rule.identical_repeat = number == 1;
  }
  call->keeps_space = count < 4 || (sqlite3_value_type(values[3]) == SQLITE_TEXT &&
                                    sqlite3_value_bytes(values[3]) == 0);
  if (!call->keeps_space && sqlite3_value_type(values[3]) != SQLITE_NULL) {
    if (!read_name(values[3], reasons::bad_space, &call->space, failure)) {
      return false;
    }
    call->rule.in_space = true;
  }
  return true;
}

// A table whose rows are of shards would lose them.
bool check_unused(Connection* connection, const NamespaceState& state, std::string_view ns,
                  Failure* failure) noexcept {
  Control control;
  control.seal_key = state.seal_key;
  Arena arena;
  ProtectionRow* rows = nullptr;
  if (!read_protections(connection, control, &arena, &rows, failure)) {
    return false;
  }
  for (const ProtectionRow* row = rows; row != nullptr; row = row->next) {
    const Authority authority = row->stored.authority;
    if (row->stored.ns == ns && (authority == Authority::shard || authority == Authority::any)) {
      return refuse(failure, reasons::space_in_use);
    }
  }
  return true;
}

bool bind(Connection* connection, const NamespaceCall& call, NamespaceState* state,
          Failure* failure) noexcept {
  const std::string_view space = call.keeps_space ? state->space.name() : call.space;
  if (!space.empty() && call.rule.mode == Mode::unfenced) {
    return refuse(failure, reasons::unfenced_in_space);
  }
  if (space == state->space.name()) {
    return true;
  }
  if ((state->space.bound() && !check_unused(connection, *state, call.ns, failure)) ||
      (call.rule.in_space &&
       !mint_past_records(connection, *state, call.ns, call.space, failure))) {
    return false;
  }
  state->space.bind(call.space);
  return true;
}

bool set_namespace(Connection* connection, const NamespaceCall& call, Failure* failure) noexcept {
  const auto write = [&](WriteProgress*, Failure* refused) {
    NamespaceState state;
    if (!read_namespace(connection, call.ns, &state, refused) ||
        !check_generation(connection, state.generation, refused) ||
        !bind(connection, call, &state, refused)) {
      return false;
    }
    state.rule.mode = call.rule.mode;
    state.rule.identical_repeat = call.rule.identical_repeat;
    state.rule.in_space = state.space.bound();
    return store_namespace(connection, call.ns, &state, refused);
  };
  return run_alone(connection, write, failure);
}

}  // namespace

void fence_namespace_set(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  NamespaceCall call;
  Failure failure;
  const CallScope scope(connection, &failure);
  if (!scope.entered() || !read_call(count, values, &call, &failure) ||
      !set_namespace(connection, call, &failure)) {
    failure.name_key(call.ns, {});
    failure.raise(context);
  }
}

}  // namespace fence
