// membership_drain_status() says whether this database may be taken away, or what it still has to
// wait for.
#include <algorithm>

#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/txn/function.h"

namespace fence {

namespace {

// A quarantine passes from the beginning of a life, and without an active membership no grant
// begins one. Returns whether the state now has a stored life that goes on.
bool try_to_begin_life(Call& call, LockState& state) {
  if (state.home.life.incarnation == 0 || in_transaction(call.db())) {
    return false;
  }
  Attempt attempt(call);
  run_alone(attempt, [&] {
    state = read_home_now(attempt);
    if (!state.life_goes_on) {
      begin_life(attempt, state.home);
    }
  });
  return attempt.ok();
}

// Returns the home in a life that goes on. If that cannot be stored, it is as if it began now.
LockState read_living_home(Call& call) {
  LockState state = read_home_now(call);
  if (!state.life_goes_on && !try_to_begin_life(call, state)) {
    state = read_home_now(call);
    take_next_life(call, state.home.life);
  }
  return state;
}

// Returns for how long delegations of earlier lives, which nobody knows any more, may still be in
// use outside the database.
int64_t read_quarantine(Call& call, const LockState& state) {
  constexpr int col_name = 5;
  const Life& life = state.home.life;
  int64_t left_ms = 0;
  for (PlainQuery rows(call, Sql::external_scopes); rows.next();) {
    const std::string_view name = rows.text(col_name);
    StoredScope scope;
    if (name.data() == nullptr || !take_scope(rows, state.seal_key(), name, scope)) {
      call.refuse(reasons::corrupt_delegations);
      break;
    }
    const int64_t longest_ms = scope.longest_before(life.incarnation);
    left_ms = std::max(left_ms, quarantine_left(life.began_ms, longest_ms, state.moment));
  }
  return left_ms;
}

// Sums up the list by holder, in whose order it is.
void add_holders(Call& call, const NamedDelegation* list, const Moment& moment, Drain& drain) {
  size_t most = 1;
  for (const NamedDelegation* one = list; one != nullptr; one = one->next) {
    ++most;
  }
  drain.holders = call.make<Outstanding>(most).data();
  for (const NamedDelegation* one = list; one != nullptr && call.ok();) {
    Outstanding sum{one->stored.state.holder};
    for (; one != nullptr && one->stored.state.holder == sum.holder; one = one->next) {
      if (const int64_t left_ms = left_outside(one->stored.state, moment); left_ms > 0) {
        sum.add(left_ms);
      }
    }
    if (sum.count > 0) {
      drain.holders[drain.holder_count++] = sum;
    }
  }
}

}  // namespace

FENCE_FUNCTION(membership_drain_status, .answers_when_doomed = true, .only_asks = true) {
  const LockState state = read_living_home(call);
  const Moment& moment = state.moment;
  Drain drain{.quarantine_ms = read_quarantine(call, state)};
  const int64_t after_ms = moment.now_ms - moment.patience.skew_ms;
  add_holders(call, read_outstanding(call, state.home, after_ms), moment, drain);
  if (call.ok()) {
    JsonResult json(call.context());
    put_drain_status(state.home.membership(), state.home.stored.name, drain, &json);
    json.finish();
  }
}

}  // namespace fence
