#include "sqlite_ext/delegation/lock_state.h"

#include <algorithm>

#include "core/base/argument.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

bool read_lock_name(Connection* connection, sqlite3_value** values, LockName* name,
                    Failure* failure) noexcept {
  return read_name(values[0], reasons::bad_scope, &name->scope, failure) &&
         read_key(values[1], connection->key_digits, &name->key, failure);
}

bool read_holder(sqlite3_value* value, WriterHash* holder, Failure* failure) noexcept {
  std::string_view text;
  if (sqlite3_value_type(value) == SQLITE_TEXT &&
      !read_bytes(value, reasons::bad_holder, &text, failure)) {
    return false;
  }
  if (!parse_writer(text, holder)) {
    failure->refuse(reasons::bad_holder);
    return false;
  }
  return true;
}

void read_token(sqlite3_value* value, Holding* by) noexcept {
  Failure unused;
  std::string_view text;
  by->sound = sqlite3_value_type(value) == SQLITE_TEXT &&
              read_bytes(value, reasons::bad_token, &text, &unused) &&
              parse_token(text, &by->token);
}

bool read_lease(sqlite3_value* value, int64_t* lease_ms, Failure* failure) noexcept {
  if (!read_number(value, reasons::bad_delegation_ms, lease_ms, failure)) {
    return false;
  }
  if (*lease_ms < least_delegation_ms || *lease_ms > most_delegation_ms) {
    failure->refuse(reasons::bad_delegation_ms);
    return false;
  }
  return true;
}

bool read_home_now(Connection* connection, Arena* arena, LockState* state,
                   Failure* failure) noexcept {
  Patience* patience = &state->moment.patience;
  if (!read_home(connection, arena, &state->home, failure) ||
      !is_current_life(connection, state->home.life, &state->life_goes_on, failure) ||
      !read_setting(connection, "recall_grace", &patience->grace_ms, failure) ||
      !read_setting(connection, "lease_skew", &patience->skew_ms, failure)) {
    return false;
  }
  // Of a life that is over no token counts, although nothing has replaced it yet.
  state->moment.reign = state->life_goes_on ? state->home.reign() : Reign();
  state->moment.now_ms = boot_ms();
  return true;
}

bool read_lock(Connection* connection, const LockName& name, LockState* state,
               Failure* failure) noexcept {
  bool unused = false;
  if (!read_scope(connection, state->seal_key(), name.scope, &state->scope, &unused, failure) ||
      !read_delegation(connection, state->seal_key(), name, &state->delegation, failure)) {
    return false;
  }
  state->moment.effects = state->scope.effects;
  return true;
}

bool check_versions(const Home& home, Failure* failure) noexcept {
  const Reason* reason = judge_versions(home.membership());
  if (reason != nullptr) {
    failure->refuse(*reason);
  }
  return reason == nullptr;
}

bool check_home(const LockState& state, const LockName& name, const Requester& requester,
                Failure* failure) noexcept {
  const Membership& membership = state.home.membership();
  const std::string_view home = state.home.home_of(name);
  if (!check_versions(state.home, failure)) {
    return false;
  }
  const Reason* reason = judge_request(membership, state.home.stored.name, home, requester);
  if (reason == nullptr) {
    return true;
  }
  Refusal refusal;
  refusal.reason = reason;
  refusal.ns = name.scope;
  refusal.key = name.key;
  refusal.number = membership.epoch;
  refusal.of_delegation = true;
  refusal.home = home == state.home.stored.name ? std::string_view() : home;
  failure->refuse(refusal);
  return false;
}

bool check_home(const LockState& state, const LockName& name, Failure* failure) noexcept {
  LockState anywhere = state;
  anywhere.home.stored.membership.any_node = true;
  return check_home(anywhere, name, Requester(), failure);
}

namespace {

// stored: nullptr where there is none.
bool refuse_holder(const Reason& reason, const LockCall& call, const WriterHash* stored,
                   const Token& token, Failure* failure) noexcept {
  Refusal refusal;
  refusal.reason = &reason;
  refusal.ns = call.name.scope;
  refusal.key = call.name.key;
  refusal.of_delegation = true;
  refusal.asserted_writer = call.by.holder;
  if (call.by.sound && call.by.token.epoch > 0) {
    refusal.asserted_token = call.by.token;
  }
  if (stored != nullptr) {
    refusal.stored_writer = *stored;
  }
  if (stored != nullptr && token.epoch > 0) {
    refusal.stored_token = token;
  }
  failure->refuse(refusal);
  return false;
}

}  // namespace

bool refuse_lock(const Reason& reason, const LockState& state, const LockCall& call,
                 Failure* failure) noexcept {
  const Delegation& stored = state.delegation.state;
  return refuse_holder(reason, call, stored.exists ? &stored.holder : nullptr, stored.token(),
                       failure);
}

bool refuse_floor(const Reason& reason, const TokenFloor& floor, const LockCall& call,
                  Failure* failure) noexcept {
  return refuse_holder(reason, call, floor.exists ? &floor.holder : nullptr, floor.token, failure);
}

void name_lock(const LockName& name, Failure* failure) noexcept {
  if (failure->refusal().ns.empty()) {
    failure->name_key(name.scope, name.key);
  }
}

bool next_counter(LockState* state, int64_t* counter, Failure* failure) noexcept {
  Life* life = &state->home.life;
  if (life->counter == INT64_MAX) {
    failure->refuse(reasons::corrupt_delegations);
    return false;
  }
  *counter = life->counter + 1;
  const Reason* reason = judge_counter(*counter, state->delegation.state, 0, state->moment);
  if (reason != nullptr) {
    failure->refuse(*reason);
    return false;
  }
  life->counter = *counter;
  return true;
}

bool store_lock(Connection* connection, const LockName& name, const LockState& state, bool there,
                Failure* failure) noexcept {
  return store_life(connection, state.home, failure) &&
         store_delegation(connection, state.seal_key(), name, state.delegation, there, failure);
}

void answer_grant(sqlite3_context* context, const LockState& state,
                  const GrantReceipt& answer) noexcept {
  const int64_t end_ms = std::min(answer.deadline_ms, end_of(state.delegation.state, state.moment));
  JsonResult json(context);
  put_grant(answer.token, end_ms - state.moment.now_ms, answer.recovery, state.home.stored.name,
            &json);
  json.finish();
}

}  // namespace fence
