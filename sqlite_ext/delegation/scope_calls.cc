// delegation_scope_set says what the writes under a delegation change, and delegation_accept
// protects data whose home is another database.
#include "core/base/argument.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/txn/function.h"

namespace fence {

namespace {

// Returns the longest time that a live delegation of the scope has left.
int64_t read_longest_left(Call& call, const LockState& state, std::string_view scope) {
  const int64_t now_ms = state.moment.now_ms;
  Query row(call, Sql::longest_of_scope, {state.home.life.incarnation, now_ms, scope});
  return row.expect_row() && !row.is_null(0) ? row.integer(0) - now_ms : 0;
}

void set_scope(Call& call, std::string_view name, Effects effects) {
  const LockState state = read_home_now(call);
  check_generation(call, state.home);
  const std::optional<StoredScope> before = read_scope(call, state.seal_key(), name);
  if (before.value_or(StoredScope()).effects == effects) {
    return;
  }
  StoredScope scope{.effects = effects, .incarnation = state.home.life.incarnation};
  if (effects == Effects::external && state.life_goes_on) {
    // A later life must also wait out what was granted before this call.
    scope.longest_ms = read_longest_left(call, state, name);
  }
  store_scope(call, state.seal_key(), name, scope, before.has_value());
}

// Returns whether the token has raised the key's floor.
bool accept(Call& call, const LockCall& caller) {
  const LockState state = read_home_now(call);
  check_versions(call, state.home);
  const int64_t epoch = state.home.membership().epoch;
  const std::string_view home = state.home.home_of(caller.name);
  call.require(!home.empty(), reasons::no_membership, epoch);
  call.require(home != state.home.stored.name, reasons::accepted_at_home);

  const TokenFloor floor = read_token_floor(call, state.seal_key(), caller.name);
  check_generation(call, state.home);
  check_holder(call, judge_accept(floor, caller.by, epoch), caller, floor);
  const bool raises = !floor.exists || floor.token < caller.by.token;
  if (raises) {
    TokenFloor raised = floor;
    raised.token = caller.by.token;
    raised.holder = caller.by.holder;
    store_token_floor(call, state.seal_key(), caller.name, raised, floor.exists);
  }
  return raises;
}

}  // namespace

// (scope[, effects])
FENCE_FUNCTION(delegation_scope_set) {
  const std::string_view name = call.name(0, reasons::bad_scope);
  Effects effects = Effects::database;
  if (call.is_given(1)) {
    call.require(parse_effects(call.text(1), &effects), reasons::bad_effects);
  }
  run_alone(call, [&] { set_scope(call, name, effects); });
}

// (scope, key, holder, token): whether the token is new here.
FENCE_FUNCTION(delegation_accept) {
  const LockCall caller{call.lock_name(), read_holding(call)};
  check_no_transaction(call);
  bool is_new = false;
  run_alone(call, [&] { is_new = accept(call, caller); });
  call.result(is_new);
}

}  // namespace fence
