// What fence_doctor finds in the stored state: namespaces, shard spaces and record locks.
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/diagnose/columns.h"
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/diagnose/verify_rows.h"
#include "sqlite_ext/shard/shard_store.h"

namespace fence {

// Namespaces: has Fence written what is set for them, and does it let writes without an epoch pass?

namespace {

// Calls visit(name, state) for each, in the order of their names. An invalid name is empty, and a
// namespace that is not sound has no state.
void for_each_namespace(Call& call, const auto& visit) {
  if (!read_sound_control(call)) {
    return;
  }
  Walk walk;
  walk.start(call, "SELECT namespace FROM main.fence_namespace_v1 ORDER BY namespace");
  for (; walk.at_row(); walk.advance(call)) {
    const std::string_view ns = name_at(walk, 0);
    visit(ns, ns.empty() ? std::nullopt : read_sound_namespace(call, ns));
  }
}

const char* namespace_object(Doctor& doctor, std::string_view ns) {
  return doctor.format("namespace %s", ns);
}

}  // namespace

// Setting it again is no repair. That would keep a floor that somebody has lowered, and seal it.
void find_changed_namespaces(Doctor& doctor) {
  for_each_namespace(doctor, [&](std::string_view ns, const std::optional<NamespaceState>& state) {
    if (!state) {
      doctor.report(
          Weakness::namespace_changed,
          {.object = ns.empty() ? "namespace" : namespace_object(doctor, ns), .repair = restore});
    }
  });
}

void find_open_namespaces(Doctor& doctor) {
  for_each_namespace(doctor, [&](std::string_view ns, const std::optional<NamespaceState>& state) {
    if (!state || state->rule.mode == Mode::required) {
      return;
    }
    const char* space = state->space.bound() ? doctor.format(", %Q", state->space.name()) : "";
    doctor.report(
        state->rule.mode == Mode::optional ? Weakness::mode_optional : Weakness::mode_unfenced,
        {.object = namespace_object(doctor, ns),
         .repair = doctor.format("SELECT fence_namespace_set(%Q, 'required', %lld%s)", ns,
                                 state->rule.identical_repeat, space)});
  });
}

// Shard spaces: do their shards have owners, and can they move?

namespace {

void report_space(Doctor& doctor, Weakness kind, std::string_view space, const char* repair,
                  const char* detail = "") {
  doctor.report(
      kind, {.object = doctor.format("shard space %s", space), .detail = detail, .repair = repair});
}

// Reports the addresses that several processes share, and returns whether any executor lives.
bool look_at_executors(Doctor& doctor, std::string_view name, const LoadedSpace& loaded) {
  const ShardSpace& space = loaded.space;
  bool any_lives = false;
  for (const Executor& one : std::span(space.executors, space.executor_count)) {
    const bool lives = one.tenure == Tenure::live && !has_lapsed(one, loaded.now_ms);
    any_lives |= lives;
    if (lives && one.replacements >= most_replacements &&
        loaded.now_ms - one.replaced_ms < space.lease_ms) {
      doctor.report(
          Weakness::address_shared,
          {.object = doctor.format("executor %s at %s in shard space %s", fingerprint(one.id).text,
                                   one.address, name),
           .repair = "-- stop all but one of the processes that register with this address"});
    }
  }
  return any_lives;
}

void look_at_ownerless(Doctor& doctor, std::string_view name, const LoadedSpace& loaded,
                       bool has_executor) {
  int ownerless = 0;
  int overdue = 0;
  for (const Shard& shard : std::span(loaded.space.shards, loaded.space.shard_count)) {
    if (shard.owner == no_executor) {
      ++ownerless;
      overdue += loaded.now_ms - shard.since_ms > loaded.space.lease_ms ? 1 : 0;
    }
  }
  if (!has_executor && ownerless > 0) {
    report_space(doctor, Weakness::space_abandoned, name,
                 "-- start an executor; executor_register assigns the shards to it",
                 doctor.format("%lld", ownerless));
  } else if (overdue > 0) {
    report_space(doctor, Weakness::shards_ownerless, name,
                 doctor.format("SELECT shard_rebalance(%Q)", name), doctor.format("%lld", overdue));
  }
}

void look_at_stuck(Doctor& doctor, std::string_view name, const ShardSpace& space) {
  constexpr int most_named = 5;
  char numbers[64] = {0};
  TextSink sink(numbers, sizeof numbers);
  int stuck = 0;
  for (int i = 0; i < space.shard_count; ++i) {
    if (!can_mint(space.shards[i]) && ++stuck <= most_named) {
      sink.put(stuck > 1 ? ", " : "");
      sink.put_number(i);
    }
  }
  sink.put(stuck > most_named ? " and more" : "");
  if (stuck > 0) {
    report_space(doctor, Weakness::shards_stuck, name,
                 "-- move their keys to a namespace that is bound to another shard space", numbers);
  }
}

void look_at_space(Doctor& doctor, const SealKey& seal_key, std::string_view name) {
  Arena memory;
  Attempt attempt(doctor);
  const LoadedSpace loaded = load_space(attempt, seal_key, name, memory);
  if (was_sound(doctor, attempt)) {
    const bool has_executor = look_at_executors(doctor, name, loaded);
    look_at_ownerless(doctor, name, loaded, has_executor);
    look_at_stuck(doctor, name, loaded.space);
  } else if (attempt.failure().refusal().reason == &reasons::corrupt_shards) {
    // Any other refusal is about the whole file, and has been reported.
    report_space(doctor, Weakness::space_changed, name, restore);
  }
}

void look_at_bindings(Doctor& doctor) {
  Walk walk;
  walk.start(doctor,
             "SELECT n.namespace, n.shard_space FROM main.fence_namespace_v1 n"
             " WHERE n.shard_space IS NOT NULL AND NOT EXISTS (SELECT 1 FROM"
             " main.fence_shard_space_v1 s WHERE s.space = n.shard_space)"
             " ORDER BY n.namespace");
  for (; walk.at_row(); walk.advance(doctor)) {
    doctor.report(Weakness::space_missing, {.object = namespace_object(doctor, text_at(walk, 0)),
                                            .detail = text_at(walk, 1),
                                            .repair = restore});
  }
}

}  // namespace

void find_shard_faults(Doctor& doctor) {
  const std::optional<Control> control = read_sound_control(doctor);
  if (!control) {
    return;
  }
  look_at_bindings(doctor);
  Walk spaces;
  spaces.start(doctor, "SELECT space FROM main.fence_shard_space_v1 ORDER BY space");
  for (; spaces.at_row(); spaces.advance(doctor)) {
    look_at_space(doctor, control->seal_key, text_at(spaces, 0));
  }
}

// Record locks: can anybody be granted one here?

namespace {

// Whether fence_verify would find anything in their tables.
bool are_locks_changed(Call& call, const SealKey& seal_key) {
  RowWalk walk;
  VerifyReport report;
  walk.start(call, lock_tables());
  while (walk.next(call, seal_key, report)) {
    if (report.take()) {
      return true;
    }
  }
  return false;
}

void look_at_membership(Doctor& doctor) {
  const Home home = read_home(doctor);
  const Membership& membership = home.membership();
  if (!doctor.ok() || membership.active) {
    return;
  }
  doctor.report(
      Weakness::membership_idle,
      {.object = doctor.format("home %s", home.stored.name),
       .repair = membership.homes.empty()
                     ? doctor.format("SELECT membership_install(%lld, json_array(%Q))",
                                     membership.epoch + 1, home.stored.name)
                     : doctor.format("SELECT membership_activate(%lld)", membership.epoch)});
}

}  // namespace

void find_lock_faults(Doctor& doctor) {
  const std::optional<Control> control = read_sound_control(doctor);
  if (!control) {
    return;
  }
  if (are_locks_changed(doctor, control->seal_key)) {
    doctor.report(Weakness::locks_changed, {.object = "record locks", .repair = restore});
  } else {
    look_at_membership(doctor);
  }
}

}  // namespace fence
