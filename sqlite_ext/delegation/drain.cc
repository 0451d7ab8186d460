// membership_drain_status(): may this database be taken away, or what is still to be waited for?
#include <algorithm>

#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/txn/own_transaction.h"

namespace fence {

namespace {

struct Outstanding {
  int64_t count = 0;
  int64_t remaining_ms = 0;

  void add(int64_t left_ms) noexcept {
    ++count;
    remaining_ms = std::max(remaining_ms, left_ms);
  }
};

bool still_grants(const Home& home) noexcept {
  return home.membership().active && home.membership().homes.contains(home.stored.name);
}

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

// Nobody told a holder that the membership has changed, or that he was recalled.
int64_t left_outside(const Delegation& one, const Moment& moment) noexcept {
  Moment outside = moment;
  outside.effects = Effects::external;
  return free_from(one, outside) - moment.now_ms;
}

// Each holder with what he has, side by side in the list.
void put_holders(const NamedDelegation* one, const LockState& state, JsonText* json) noexcept {
  json->put("[");
  const char* before = "{\"holder\":\"";
  while (one != nullptr) {
    const WriterHash holder = one->stored.state.holder;
    Outstanding his;
    for (; one != nullptr && one->stored.state.holder == holder; one = one->next) {
      const int64_t left_ms = left_outside(one->stored.state, state.moment);
      if (left_ms > 0) {
        his.add(left_ms);
      }
    }
    if (his.count > 0) {
      json->put(before);
      json->put(fingerprint(holder).text);
      json->put("\",\"delegations\":");
      json->put_integer(his.count);
      json->put(",\"remaining_ms\":");
      json->put_number_or_null(his.remaining_ms);
      json->put("}");
      before = ",{\"holder\":\"";
    }
  }
  json->put("]");
}

}  // namespace

void membership_drain_status(sqlite3_context* context, int, sqlite3_value**) {
  Connection* connection = connection_of(context);
  Arena arena;
  LockState state;
  NamedDelegation* first = nullptr;
  int64_t quarantine_ms = 0;
  Failure failure;
  const CallScope scope(connection, &failure, WhenDoomed::answered, Intent::asks);
  if (!scope.entered() || !read_living_home(connection, &arena, &state, &failure) ||
      !read_quarantine(connection, state, &quarantine_ms, &failure) ||
      !read_outstanding(connection, state.home, state.moment.now_ms - state.moment.patience.skew_ms,
                        &arena, &first, &failure)) {
    failure.raise(context);
    return;
  }
  Outstanding all;
  for (const NamedDelegation* one = first; one != nullptr; one = one->next) {
    const int64_t left_ms = left_outside(one->stored.state, state.moment);
    if (left_ms > 0) {
      all.add(left_ms);
    }
  }
  const char* reason = still_grants(state.home) ? "\"leaving\""
                       : all.count > 0          ? "\"delegations\""
                       : quarantine_ms > 0      ? "\"quarantine\""
                                                : nullptr;
  JsonText json(context);
  json.put(reason == nullptr ? "{\"complete\":true" : "{\"complete\":false");
  json.put(",\"waiting_for\":");
  json.put(reason == nullptr ? "null" : reason);
  json.put(",\"outstanding\":");
  json.put_integer(all.count);
  json.put(",\"remaining_ms\":");
  json.put_number_or_null(std::max(all.remaining_ms, quarantine_ms));
  json.put(",\"holders\":");
  put_holders(first, state, &json);
  json.put("}");
  json.finish();
}

}  // namespace fence
