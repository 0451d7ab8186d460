// Who arbitrates record locks: membership_install, membership_stage, membership_activate,
// membership_current, home_set_name, home_of.
#include <algorithm>

#include "core/base/argument.h"
#include "core/base/failpoint.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/json_argument.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

bool refuse(const Reason& reason, int64_t number, Failure* failure) noexcept {
  failure->refuse(reason, number);
  return false;
}

bool read_epoch(sqlite3_value* value, int64_t* epoch, Failure* failure) noexcept {
  return read_number(value, reasons::bad_membership_epoch, epoch, failure) &&
         (*epoch >= 1 || refuse(reasons::bad_membership_epoch, 0, failure));
}

// A JSON array of names.
bool read_names(Connection* connection, sqlite3_value* value, const ListRule& rule, Arena* arena,
                NameList* names, Failure* failure) noexcept {
  TextList list;
  if (!read_list(connection, value, rule, take_name, arena, &list, failure)) {
    return false;
  }
  auto* packed = static_cast<char*>(arena->allocate(packed_room(list.count) + 1));
  if (packed == nullptr) {
    failure->out_of_memory();
    return false;
  }
  *names = pack_names(list.items, list.count, packed);
  return true;
}

// (epoch, homes[, participants])
bool read_membership(Connection* connection, int count, sqlite3_value** values, Arena* arena,
                     Membership* wanted, Failure* failure) noexcept {
  wanted->any_node = count < 3 || sqlite3_value_type(values[2]) == SQLITE_NULL;
  return read_epoch(values[0], &wanted->epoch, failure) &&
         read_names(connection, values[1], lists::homes, arena, &wanted->homes, failure) &&
         (wanted->any_node || read_names(connection, values[2], lists::participants, arena,
                                         &wanted->participants, failure));
}

void answer_membership(sqlite3_context* context, const StoredHome& home) noexcept {
  JsonResult json(context);
  put_membership(home.membership, home.name, &json);
  json.finish();
}

// Runs act(Home*, bool* changed, Failure*) under the lock, in a flushed transaction of its own, and
// stores what it has changed.
template <typename Act>
bool change_home(Connection* connection, Arena* arena, Home* home, Act act,
                 Failure* failure) noexcept {
  const auto write = [&](WriteProgress*, Failure* refused) {
    bool changed = false;
    if (!read_home(connection, arena, home, refused) ||
        !check_generation(connection, home->control.generation, refused) ||
        !act(home, &changed, refused)) {
      return false;
    }
    FENCE_FAILPOINT("membership.before_store");
    // Others may have granted the keys that come to this home: of them it knows nothing.
    home->life.clean = home->life.clean && !changed;
    return !changed ||
           (store_membership(connection, *home, refused) && store_life(connection, *home, refused));
  };
  return run_alone(connection, write, failure);
}

// What both have; a list of any is the other's.
bool narrow(const Membership& wanted, Arena* arena, Membership* stored, Failure* failure) noexcept {
  char* homes = static_cast<char*>(arena->allocate(stored->homes.packed().size() + 1));
  char* nodes = static_cast<char*>(arena->allocate(stored->participants.packed().size() + 1));
  if (homes == nullptr || nodes == nullptr) {
    failure->out_of_memory();
    return false;
  }
  *stored = common_membership(*stored, wanted, homes, nodes);
  return true;
}

using Judge = MembershipVerdict(const Membership&, const Membership&) noexcept;

void take_membership(sqlite3_context* context, int count, sqlite3_value** values, Judge* judge,
                     bool active) noexcept {
  Connection* connection = connection_of(context);
  Arena arena;
  Membership wanted;
  Home home;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto act = [&](Home* now, bool* changed, Failure* refused) {
    Membership* stored = &now->stored.membership;
    const MembershipVerdict verdict = judge(*stored, wanted);
    switch (verdict.action) {
      case MembershipVerdict::Action::refuse:
        return refuse(*verdict.refusal, stored->epoch, refused);
      case MembershipVerdict::Action::nothing:
        return true;
      case MembershipVerdict::Action::narrow:
        *changed = true;
        return narrow(wanted, &arena, stored, refused);
      case MembershipVerdict::Action::replace:
        break;
    }
    *changed = true;
    *stored = wanted;
    stored->active = active;
    return true;
  };
  if (!scope.entered() || !read_membership(connection, count, values, &arena, &wanted, &failure) ||
      !change_home(connection, &arena, &home, act, &failure)) {
    failure.raise(context);
    return;
  }
  answer_membership(context, home.stored);
}

}  // namespace

void membership_install(sqlite3_context* context, int count, sqlite3_value** values) {
  take_membership(context, count, values, judge_install, true);
}

void membership_stage(sqlite3_context* context, int count, sqlite3_value** values) {
  take_membership(context, count, values, judge_stage, false);
}

// (epoch[, digest])
void membership_activate(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  Home home;
  int64_t epoch = 0;
  std::string_view digest;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto act = [&](Home* now, bool* changed, Failure* refused) {
    Membership* stored = &now->stored.membership;
    const Reason* reason = judge_activate(*stored, epoch, digest);
    if (reason != nullptr) {
      return refuse(*reason, stored->epoch, refused);
    }
    *changed = !stored->active;
    stored->active = true;
    return true;
  };
  const bool compared = count > 1 && sqlite3_value_type(values[1]) != SQLITE_NULL;
  if (!scope.entered() || !read_epoch(values[0], &epoch, &failure) ||
      (compared && !read_name(values[1], reasons::bad_digest, &digest, &failure)) ||
      !change_home(connection, &arena, &home, act, &failure)) {
    failure.raise(context);
    return;
  }
  answer_membership(context, home.stored);
}

// (name). Under another name the keys are others': only a higher epoch says whose, or two databases
// that swap their names would both grant one key.
void home_set_name(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  Home home;
  std::string_view name;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto act = [&](Home* now, bool* changed, Failure*) {
    *changed = now->stored.name != name;
    if (*changed) {
      now->stored.name = name;
      now->stored.membership.homes = NameList();
      now->stored.membership.active = false;
    }
    return true;
  };
  if (!scope.entered() || !read_name(values[0], reasons::bad_home_name, &name, &failure) ||
      !change_home(connection, &arena, &home, act, &failure)) {
    failure.raise(context);
    return;
  }
  answer_membership(context, home.stored);
}

void membership_current(sqlite3_context* context, int, sqlite3_value**) {
  Connection* connection = connection_of(context);
  Arena arena;
  Home home;
  Failure failure;
  const CallScope scope(connection, &failure, WhenDoomed::answered, Intent::asks);
  if (!scope.entered() || !read_home(connection, &arena, &home, &failure)) {
    failure.raise(context);
    return;
  }
  answer_membership(context, home.stored);
}

// (scope, key)
void home_of_key(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  Home home;
  LockName name;
  Failure failure;
  const CallScope scope(connection, &failure, WhenDoomed::answered, Intent::asks);
  if (!scope.entered() || !read_lock_name(connection, values, &name, &failure) ||
      !read_home(connection, &arena, &home, &failure) || !check_versions(home, &failure)) {
    failure.raise(context);
    return;
  }
  const std::string_view found = home.home_of(name);
  if (!found.empty()) {
    sqlite3_result_text(context, found.data(), static_cast<int>(found.size()), SQLITE_TRANSIENT);
  }
}

// membership_drain_status(): may this database be taken away, or what is still to be waited for?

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
