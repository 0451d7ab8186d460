// What fence_doctor finds of shard spaces: do their shards have owners, and can they move?
#include "core/base/text_sink.h"
#include "sqlite_ext/base/stored_row.h"
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/diagnose/verify_walk.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/storage.h"
#include "sqlite_ext/state/shard_store.h"

namespace fence {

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
    diagnosis->repair("-- start an executor: executor_register gives them to it");
  } else if (counts.waiting > 0) {
    add_space(Weakness::shards_ownerless, name, diagnosis);
    diagnosis->detail("%d", counts.waiting);
    diagnosis->repair("SELECT shard_rebalance(%.*Q)", size_of(name), name.data());
  }
  if (counts.stuck > 0) {
    add_space(Weakness::shards_stuck, name, diagnosis);
    diagnosis->detail("%s", counts.first_stuck);
    diagnosis->repair("-- go on with their keys in a namespace of another shard space");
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
  return !sound || control.format < shards_format ||
         (look_at_bindings(connection, diagnosis, failure) &&
          look_at_spaces(connection, control, diagnosis, failure));
}

}  // namespace fence
