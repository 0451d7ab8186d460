// membership_drain_status(): may this database be taken away, or what is still to be waited for?
#include <algorithm>

#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/txn/own_transaction.h"

namespace fence {

namespace {

// What earlier lives have granted for scopes whose effects are external, and nobody knows any more.
bool read_quarantine(Connection* connection, const LockState& state, int64_t* left_ms,
                     Failure* failure) noexcept {
  Use use(connection, Sql::external_scopes);
  const Life& life = state.home.life;
  while (use.step()) {
    StoredScope scope;
    const auto* name = reinterpret_cast<const char*>(sqlite3_column_text(use.get(), 5));
    const auto size = static_cast<size_t>(sqlite3_column_bytes(use.get(), 5));
    if (name == nullptr || !take_scope(use.get(), state.seal_key(), {name, size}, &scope)) {
      failure->refuse(reasons::corrupt_delegations);
      return false;
    }
    const int64_t longest_ms = scope.longest_before(life.incarnation);
    *left_ms = std::max(*left_ms, quarantine_left(life.began_ms, longest_ms, state.moment));
  }
  if (use.rc() != SQLITE_OK) {
    failure->pass_on(connection->db, use.rc());
  }
  return use.rc() == SQLITE_OK;
}

// Its quarantine passes from its begin on, and where no membership is in force no grant begins it.
bool begin_life_now(Connection* connection, Arena* arena, LockState* state) noexcept {
  Failure unused;
  const auto write = [&](WriteProgress*, Failure* refused) {
    return read_home_now(connection, arena, state, refused) &&
           (state->life_goes_on || begin_life(connection, &state->home, refused));
  };
  return !in_transaction(connection->db) && run_alone(connection, write, &unused);
}

// The home as it is, in a life that goes on: where that cannot be stored, as if it began now.
bool read_living_home(Connection* connection, Arena* arena, LockState* state,
                      Failure* failure) noexcept {
  if (!read_home_now(connection, arena, state, failure)) {
    return false;
  }
  return state->life_goes_on ||
         (state->home.life.incarnation > 0 && begin_life_now(connection, arena, state)) ||
         (read_home_now(connection, arena, state, failure) &&
          take_next_life(connection, &state->home.life, failure));
}

// Each holder with what he has, side by side in the list.
bool add_holders(const NamedDelegation* first, const Moment& moment, Arena* arena, Drain* drain,
                 Failure* failure) noexcept {
  size_t most = 1;
  for (const NamedDelegation* one = first; one != nullptr; one = one->next) {
    ++most;
  }
  drain->holders = arena->make<Outstanding>(most);
  if (drain->holders == nullptr) {
    failure->out_of_memory();
    return false;
  }
  for (const NamedDelegation* one = first; one != nullptr;) {
    Outstanding his{one->stored.state.holder};
    for (; one != nullptr && one->stored.state.holder == his.holder; one = one->next) {
      const int64_t left_ms = left_outside(one->stored.state, moment);
      if (left_ms > 0) {
        his.add(left_ms);
      }
    }
    if (his.count > 0) {
      drain->holders[drain->holder_count++] = his;
    }
  }
  return true;
}

}  // namespace

void membership_drain_status(sqlite3_context* context, int, sqlite3_value**) {
  Connection* connection = connection_of(context);
  Arena arena;
  LockState state;
  NamedDelegation* first = nullptr;
  Drain drain;
  Failure failure;
  const CallScope scope(connection, &failure, WhenDoomed::answered, Intent::asks);
  if (!scope.entered() || !read_living_home(connection, &arena, &state, &failure) ||
      !read_quarantine(connection, state, &drain.quarantine_ms, &failure) ||
      !read_outstanding(connection, state.home, state.moment.now_ms - state.moment.patience.skew_ms,
                        &arena, &first, &failure) ||
      !add_holders(first, state.moment, &arena, &drain, &failure)) {
    failure.raise(context);
    return;
  }
  JsonResult json(context);
  put_drain_status(state.home.membership(), state.home.stored.name, drain, &json);
  json.finish();
}

}  // namespace fence
