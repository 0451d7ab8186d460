// delegation_scope_set, which says what the writes under a delegation change, and
// delegation_accept, which protects data whose home is another database.
#include "core/base/argument.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"

namespace fence {

namespace {

bool refuse(const Reason& reason, Failure* failure) noexcept {
  failure->refuse(reason);
  return false;
}

bool read_effects(sqlite3_value* value, Effects* effects, Failure* failure) noexcept {
  std::string_view name;
  if (sqlite3_value_type(value) != SQLITE_TEXT) {
    return refuse(reasons::bad_effects, failure);
  }
  return read_bytes(value, reasons::bad_effects, &name, failure) &&
         (parse_effects(name, effects) || refuse(reasons::bad_effects, failure));
}

// What is live now may have been granted for as long as a lease can last, less what has passed.
bool longest_lease(Connection* connection, const LockState& state, std::string_view scope,
                   int64_t* longest_ms, Failure* failure) noexcept {
  Use use(connection, Sql::longest_of_scope);
  if (use.ready()) {
    bind_field(use.get(), 1, integer_field(state.home.life.incarnation));
    bind_field(use.get(), 2, integer_field(state.moment.now_ms));
    bind_field(use.get(), 3, text_field(scope));
  }
  if (!use.step()) {
    refuse_missing_row(connection, use.rc(), failure);
    return false;
  }
  const bool any = sqlite3_column_type(use.get(), 0) != SQLITE_NULL;
  *longest_ms = any ? sqlite3_column_int64(use.get(), 0) - state.moment.now_ms : 0;
  return true;
}

bool set_scope(Connection* connection, std::string_view name, Effects effects, Arena* arena,
               Failure* failure) noexcept {
  LockState state;
  StoredScope stored;
  bool found = false;
  if (!read_home_now(connection, arena, &state, failure) ||
      !check_generation(connection, state.home.control.generation, failure) ||
      !read_scope(connection, state.seal_key(), name, &stored, &found, failure)) {
    return false;
  }
  if (stored.effects == effects) {
    return true;  // without a row they are those of any scope
  }
  stored = StoredScope();
  stored.effects = effects;
  stored.incarnation = state.home.life.incarnation;
  if (effects == Effects::external && state.life_goes_on &&
      !longest_lease(connection, state, name, &stored.longest_ms, failure)) {
    return false;
  }
  return store_scope(connection, state.seal_key(), name, stored, found, failure);
}

}  // namespace

// (scope[, effects])
void delegation_scope_set(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  std::string_view name;
  Effects effects = Effects::database;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress*, Failure* refused) {
    return set_scope(connection, name, effects, &arena, refused);
  };
  if (!scope.entered() || !read_name(values[0], reasons::bad_scope, &name, &failure) ||
      (count > 1 && !read_effects(values[1], &effects, &failure)) ||
      !run_alone(connection, write, &failure)) {
    failure.raise(context);
  }
}

namespace {

bool accept(Connection* connection, const LockCall& call, Arena* arena, bool* raised,
            Failure* failure) noexcept {
  LockState state;
  TokenFloor floor;
  if (!read_home_now(connection, arena, &state, failure) || !check_versions(state.home, failure)) {
    return false;
  }
  const Membership& membership = state.home.membership();
  const std::string_view home = state.home.home_of(call.name);
  if (home.empty()) {
    failure->refuse(reasons::no_membership, membership.epoch);
    return false;
  }
  if (home == state.home.stored.name) {
    return refuse(reasons::accepted_at_home, failure);
  }
  if (!read_token_floor(connection, state.seal_key(), call.name, &floor, failure) ||
      !check_generation(connection, state.home.control.generation, failure)) {
    return false;
  }
  const Reason* reason = judge_accept(floor, call.by, membership.epoch);
  if (reason != nullptr) {
    return refuse_floor(*reason, floor, call, failure);
  }
  *raised = !floor.exists || floor.token < call.by.token;
  const bool there = floor.exists;
  floor.token = call.by.token;
  floor.holder = call.by.holder;
  return !*raised ||
         store_token_floor(connection, state.seal_key(), call.name, floor, there, failure);
}

}  // namespace

// (scope, key, holder, token): is it new here?
void delegation_accept(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  LockCall call;
  bool raised = false;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress*, Failure* refused) {
    return accept(connection, call, &arena, &raised, refused);
  };
  read_token(values[3], &call.by);
  if (!scope.entered() || !read_lock_name(connection, values, &call.name, &failure) ||
      !read_holder(values[2], &call.by.holder, &failure) ||
      !check_no_transaction(connection, &failure) || !run_alone(connection, write, &failure)) {
    name_lock(call.name, &failure);
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, raised ? 1 : 0);
}

}  // namespace fence
