// What fence_doctor finds in the stored state: namespaces, shard spaces and record locks.
#include "core/base/text_sink.h"
#include "core/state/mode.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/diagnose/verify_key.h"
#include "sqlite_ext/diagnose/verify_phases.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/state/namespace_store.h"

namespace fence {

// What fence_doctor finds of namespaces: is what is set for them Fence's own, and does it let
// writes without an epoch pass?

namespace {

// act(name, state, sound) for each, in the order of their names; a name that cannot be is empty.
template <typename Act>
bool for_each_namespace(Connection* connection, Act act, Failure* failure) noexcept {
  Control control;
  bool sound = false;
  if (!read_sound_control(connection, &control, &sound, failure)) {
    return false;
  }
  Walk walk;
  if (!sound) {
    return true;
  }
  if (!walk.start(connection, "SELECT namespace FROM main.fence_namespace_v1 ORDER BY namespace",
                  {}, failure)) {
    return false;
  }
  while (walk.at_row()) {
    std::string_view ns;
    NamespaceState state;
    sound = read_text(walk.row(), 0, &ns) && check_name(ns) == NameFault::none;
    if (!sound) {
      ns = {};
    } else if (!read_sound_namespace(connection, ns, &state, &sound, failure)) {
      return false;
    }
    act(ns, state, sound);
    if (!walk.advance(failure)) {
      return false;
    }
  }
  return true;
}

}  // namespace

// To set it anew would keep a floor that somebody has lowered, and seal it.
bool find_changed_namespaces(Connection* connection, Diagnosis* diagnosis,
                             Failure* failure) noexcept {
  const auto look_at = [&](std::string_view ns, const NamespaceState&, bool sound) {
    if (!sound) {
      diagnosis->add(Weakness::namespace_changed);
      diagnosis->object(ns.empty() ? "namespace" : "namespace %.*s", size_of(ns), ns.data());
      diagnosis->repair("%s", restore);
    }
  };
  return for_each_namespace(connection, look_at, failure);
}

bool find_open_namespaces(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  const auto look_at = [&](std::string_view ns, const NamespaceState& state, bool sound) {
    const NamespaceRule& rule = state.rule;
    if (!sound || rule.mode == Mode::required) {
      return;
    }
    diagnosis->add(rule.mode == Mode::optional ? Weakness::mode_optional : Weakness::mode_unfenced);
    diagnosis->object("namespace %.*s", size_of(ns), ns.data());
    const int repeat = rule.identical_repeat ? 1 : 0;
    const std::string_view space = state.space.name();
    if (state.space.bound()) {
      diagnosis->repair("SELECT fence_namespace_set(%.*Q, 'required', %d, %.*Q)", size_of(ns),
                        ns.data(), repeat, size_of(space), space.data());
    } else {
      diagnosis->repair("SELECT fence_namespace_set(%.*Q, 'required', %d)", size_of(ns), ns.data(),
                        repeat);
    }
  };
  return for_each_namespace(connection, look_at, failure);
}

// What fence_doctor finds of shard spaces: do their shards have owners, and can they move?

namespace {

void add_space(Weakness kind, std::string_view space, Diagnosis* diagnosis) noexcept {
  diagnosis->add(kind);
  diagnosis->object("shard space %.*s", size_of(space), space.data());
}

void look_at_executors(std::string_view name, const LoadedSpace& loaded,
                       Diagnosis* diagnosis) noexcept {
  const ShardSpace& space = loaded.space;
  for (int i = 0; i < space.executor_count; ++i) {
    const Executor& one = space.executors[i];
    if (one.tenure != Tenure::live || has_lapsed(one, loaded.now_ms) ||
        one.replacements < most_replacements || loaded.now_ms - one.replaced_ms >= space.lease_ms) {
      continue;
    }
    diagnosis->add(Weakness::address_shared);
    diagnosis->object("executor %s at %.*s in shard space %.*s", fingerprint(one.id).text,
                      size_of(one.address), one.address.data(), size_of(name), name.data());
    diagnosis->repair("-- stop all but one of the processes that register with this address");
  }
}

struct Counts {
  int living = 0;
  int ownerless = 0;
  int waiting = 0;  // without an owner for longer than a lease
  int stuck = 0;
  char first_stuck[64] = {0};
};

Counts count_shards(const LoadedSpace& loaded) noexcept {
  constexpr int most_named = 5;
  const ShardSpace& space = loaded.space;
  Counts counts;
  TextSink named(counts.first_stuck, sizeof counts.first_stuck);
  for (int i = 0; i < space.executor_count; ++i) {
    const Executor& one = space.executors[i];
    counts.living += one.tenure == Tenure::live && !has_lapsed(one, loaded.now_ms) ? 1 : 0;
  }
  for (int i = 0; i < space.shard_count; ++i) {
    const Shard& shard = space.shards[i];
    const bool ownerless = shard.owner == no_executor;
    counts.ownerless += ownerless ? 1 : 0;
    counts.waiting += ownerless && loaded.now_ms - shard.since_ms > space.lease_ms ? 1 : 0;
    if (!can_mint(shard) && counts.stuck++ < most_named) {
      named.put(counts.stuck > 1 ? ", " : "");
      named.put_number(i);
    }
  }
  named.put(counts.stuck > most_named ? " and more" : "");
  return counts;
}

void look_at_shards(std::string_view name, const LoadedSpace& loaded,
                    Diagnosis* diagnosis) noexcept {
  const Counts counts = count_shards(loaded);
  if (counts.living == 0 && counts.ownerless > 0) {
    add_space(Weakness::space_abandoned, name, diagnosis);
    diagnosis->detail("%d", counts.ownerless);
    diagnosis->repair("-- start an executor; executor_register assigns the shards to it");
  } else if (counts.waiting > 0) {
    add_space(Weakness::shards_ownerless, name, diagnosis);
    diagnosis->detail("%d", counts.waiting);
    diagnosis->repair("SELECT shard_rebalance(%.*Q)", size_of(name), name.data());
  }
  if (counts.stuck > 0) {
    add_space(Weakness::shards_stuck, name, diagnosis);
    diagnosis->detail("%s", counts.first_stuck);
    diagnosis->repair("-- move their keys to a namespace that is bound to another shard space");
  }
}

bool look_at_space(Connection* connection, const Control& control, std::string_view name,
                   Diagnosis* diagnosis, Failure* failure) noexcept {
  Arena arena;
  LoadedSpace loaded;
  Failure refused;
  if (load_space(connection, control.seal_key, name, &arena, &loaded, &refused)) {
    look_at_executors(name, loaded, diagnosis);
    look_at_shards(name, loaded, diagnosis);
    return true;
  }
  if (refused.refusal().reason == &reasons::corrupt_shards) {
    add_space(Weakness::space_changed, name, diagnosis);
    diagnosis->repair("%s", restore);
    return true;
  }
  // Another refusal is about the whole file, and was said already.
  if (refused.code() == Code::none) {
    *failure = refused;
  }
  return refused.code() != Code::none;
}

bool look_at_spaces(Connection* connection, const Control& control, Diagnosis* diagnosis,
                    Failure* failure) noexcept {
  Walk walk;
  if (!walk.start(connection, "SELECT space FROM main.fence_shard_space_v1 ORDER BY space", {},
                  failure)) {
    return false;
  }
  while (walk.at_row()) {
    std::string_view name;
    read_text(walk.row(), 0, &name);
    if (!look_at_space(connection, control, name, diagnosis, failure) || !walk.advance(failure)) {
      return false;
    }
  }
  return true;
}

bool look_at_bindings(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  Walk walk;
  if (!walk.start(connection,
                  "SELECT n.namespace, n.shard_space FROM main.fence_namespace_v1 n"
                  " WHERE n.shard_space IS NOT NULL AND NOT EXISTS (SELECT 1 FROM"
                  " main.fence_shard_space_v1 s WHERE s.space = n.shard_space)"
                  " ORDER BY n.namespace",
                  {}, failure)) {
    return false;
  }
  while (walk.at_row()) {
    std::string_view ns;
    std::string_view space;
    read_text(walk.row(), 0, &ns);
    read_text(walk.row(), 1, &space);
    diagnosis->add(Weakness::space_missing);
    diagnosis->object("namespace %.*s", size_of(ns), ns.data());
    diagnosis->detail("%.*s", size_of(space), space.data());
    diagnosis->repair("%s", restore);
    if (!walk.advance(failure)) {
      return false;
    }
  }
  return true;
}

}  // namespace

bool find_shard_faults(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  Control control;
  bool sound = false;
  if (!read_sound_control(connection, &control, &sound, failure)) {
    return false;
  }
  return !sound || (look_at_bindings(connection, diagnosis, failure) &&
                    look_at_spaces(connection, control, diagnosis, failure));
}

// What fence_doctor finds of record locks: can anybody be granted one here?

namespace {

// As fence_verify sees them, of which one row for all is enough here.
bool find_changed(Connection* connection, const Control& control, bool* changed,
                  Failure* failure) noexcept {
  VerifyContext context;
  context.seal_key = control.seal_key;
  context.seals_known = true;
  LockWalk walk(&context);
  VerifyReport report;
  Finding finding;
  if (!walk.start(connection, failure)) {
    return false;
  }
  VerifyStep step = VerifyStep::found;
  while (!*changed && (step = walk.next(&report, failure)) == VerifyStep::found) {
    *changed = report.take(&finding);
  }
  return step != VerifyStep::failed;
}

bool look_at_membership(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  Arena arena;
  Home home;
  if (!read_home(connection, &arena, &home, failure)) {
    return false;
  }
  const Membership& membership = home.membership();
  const std::string_view name = home.stored.name;
  if (membership.active) {
    return true;
  }
  diagnosis->add(Weakness::membership_idle);
  diagnosis->object("home %.*s", size_of(name), name.data());
  if (membership.homes.empty()) {
    diagnosis->repair("SELECT membership_install(%lld, json_array(%.*Q))",
                      static_cast<long long>(membership.epoch) + 1, size_of(name), name.data());
  } else {
    diagnosis->repair("SELECT membership_activate(%lld)", static_cast<long long>(membership.epoch));
  }
  return true;
}

}  // namespace

bool find_lock_faults(Connection* connection, Diagnosis* diagnosis, Failure* failure) noexcept {
  Control control;
  bool sound = false;
  bool changed = false;
  if (!read_sound_control(connection, &control, &sound, failure)) {
    return false;
  }
  if (!sound) {
    return true;
  }
  if (!find_changed(connection, control, &changed, failure)) {
    return false;
  }
  if (changed) {
    diagnosis->add(Weakness::locks_changed);
    diagnosis->object("record locks");
    diagnosis->repair("%s", restore);
    return true;
  }
  return look_at_membership(connection, diagnosis, failure);
}

}  // namespace fence
