// The calls about a space itself: shard_space_create, shard_of and shard_revision. fence_shard
// needs no space.
#include "core/base/argument.h"
#include "core/hash/ring_hash.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/shard/shard_binding.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/state/log_store.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

// (space, shards[, lease_ms[, revoke_ms]])
bool read_create(int count, sqlite3_value** values, StoredSpace* space, Failure* failure) noexcept {
  const auto read = [&](int at, const Reason& fault, int64_t least, int64_t most, int64_t* number) {
    if (!read_number(values[at], fault, number, failure)) {
      return false;
    }
    if (*number < least || *number > most) {
      failure->refuse(fault);
      return false;
    }
    return true;
  };
  const ShardSpace defaults;
  space->lease_ms = defaults.lease_ms;
  space->revoke_ms = defaults.revoke_ms;
  return read_name(values[0], reasons::bad_space, &space->name, failure) &&
         read(1, reasons::bad_shards, 1, most_shards, &space->shards) &&
         (count < 3 ||
          read(2, reasons::bad_lease_ms, least_lease_ms, most_lease_ms, &space->lease_ms)) &&
         (count < 4 || read(3, reasons::bad_revoke_ms, 0, most_revoke_ms, &space->revoke_ms));
}

// Of a space that is there only the times change; those of before stay where they are running.
bool change_times(Connection* connection, const SealKey& seal_key, const StoredSpace& wanted,
                  Failure* failure) noexcept {
  Arena arena;
  LoadedSpace loaded;
  if (!load_space(connection, seal_key, wanted.name, &arena, &loaded, failure)) {
    return false;
  }
  if (loaded.stored.shards != wanted.shards) {
    failure->refuse(reasons::other_shard_count, loaded.stored.shards);
    return false;
  }
  loaded.space.lease_ms = wanted.lease_ms;
  loaded.space.revoke_ms = wanted.revoke_ms;
  loaded.is_settled = false;
  return store_space(connection, &loaded, failure);
}

bool create_locked(Connection* connection, const StoredSpace& wanted, Failure* failure) noexcept {
  Control control;
  StoredSpace space = wanted;
  bool found = false;
  if (!look_at_control(connection, &control, failure) ||
      !check_generation(connection, control.generation, failure) ||
      !find_space(connection, control.seal_key, wanted.name, &space, &found, failure)) {
    return false;
  }
  if (found) {
    return change_times(connection, control.seal_key, wanted, failure);
  }
  return read_boot_id(connection, &space.boot, failure) &&
         insert_space(connection, control.seal_key, space, boot_ms(), failure);
}

bool read_revision(Connection* connection, std::string_view name, Maybe<int64_t>* revision,
                   Failure* failure) noexcept {
  Control control;
  StoredSpace space;
  if (!look_at_control(connection, &control, failure) ||
      !read_space(connection, control.seal_key, name, &space, failure)) {
    return false;
  }
  if (boot_ms() < space.due_ms) {
    *revision = space.revision;
    return true;
  }
  // An unfinished statement keeps one snapshot for the others, whose rows must agree.
  Use snapshot(connection, Sql::read_control);
  if (!snapshot.step()) {
    refuse_missing_row(connection, snapshot.rc(), failure);
    return false;
  }
  Arena arena;
  LoadedSpace loaded;
  if (!load_space(connection, control.seal_key, name, &arena, &loaded, failure)) {
    return false;
  }
  *revision = settled_revision(loaded.now_ms, &loaded.space);
  return true;
}

}  // namespace

// (space): the revision, or NULL if a renewal would change it.
void shard_revision(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  std::string_view name;
  Maybe<int64_t> revision;
  Failure failure;
  const CallScope scope(connection, &failure, WhenDoomed::answered, Intent::asks);
  if (!scope.entered() || !read_name(values[0], reasons::bad_space, &name, &failure) ||
      !read_revision(connection, name, &revision, &failure)) {
    failure.raise(context);
  } else if (revision.known) {
    sqlite3_result_int64(context, revision.value);
  }
}

void shard_space_create(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  StoredSpace space;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress*, Failure* refused) {
    return create_locked(connection, space, refused);
  };
  if (!scope.entered() || !read_create(count, values, &space, &failure) ||
      !run_alone(connection, write, &failure)) {
    failure.raise(context);
  }
}

// (space, key)
void shard_of_key(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  std::string_view name;
  std::string_view key;
  Control control;
  StoredSpace space;
  Failure failure;
  const CallScope scope(connection, &failure, WhenDoomed::answered, Intent::asks);
  if (!scope.entered() || !read_name(values[0], reasons::bad_space, &name, &failure) ||
      !read_key(values[1], connection->key_digits, &key, &failure) ||
      !look_at_control(connection, &control, &failure) ||
      !read_space(connection, control.seal_key, name, &space, &failure)) {
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, shard_of(key, static_cast<int>(space.shards)));
}

// (key, shards)
void fence_shard(sqlite3_context* context, int, sqlite3_value** values) {
  // Not the connection's buffer: a CHECK or an index may run this inside another call.
  KeyDigits digits;
  std::string_view key;
  int64_t shards = 0;
  Failure failure;
  if (read_key(values[0], digits, &key, &failure) &&
      read_number(values[1], reasons::bad_shard_count, &shards, &failure)) {
    if (shards >= 1 && shards <= INT32_MAX) {
      sqlite3_result_int(context, shard_of(key, static_cast<int>(shards)));
      return;
    }
    failure.refuse(reasons::bad_shard_count);
  }
  failure.raise(context);
}

namespace {

// Raises the epoch of each shard to the greatest of its records.
bool find_recorded(Connection* connection, std::string_view ns, int shards, int64_t* greatest,
                   Failure* failure) noexcept {
  Use use(connection, Sql::epochs);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(ns));
  }
  while (use.step()) {
    std::string_view key;
    int64_t epoch = 0;
    if (!read_text(use.get(), 0, &key) || !read_integer(use.get(), 1, &epoch) || epoch < -1) {
      failure->refuse(reasons::corrupt_record);
      return false;
    }
    int64_t* known = &greatest[shard_of(key, shards)];
    *known = epoch > *known ? epoch : *known;
  }
  if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
  }
  return use.rc() == SQLITE_OK;
}

// ns: nullptr where the floor alone has changed.
bool mint_past(Connection* connection, const NamespaceState& state, std::string_view space,
               const std::string_view* ns, Failure* failure) noexcept {
  if (const Reason* reason = judge_floor_in_space(state.rule.floor)) {
    failure->refuse(*reason);
    return false;
  }
  Arena arena;
  LoadedSpace loaded;
  if (!load_space(connection, state.seal_key, space, &arena, &loaded, failure)) {
    return false;
  }
  const int shards = loaded.space.shard_count;
  auto* used = arena.make<int64_t>(static_cast<size_t>(shards));
  if (used == nullptr) {
    failure->out_of_memory();
    return false;
  }
  for (int i = 0; i < shards; ++i) {
    used[i] = state.rule.floor;
  }
  if (ns != nullptr && !find_recorded(connection, *ns, shards, used, failure)) {
    return false;
  }
  for (int i = 0; i < shards; ++i) {
    Shard* shard = &loaded.space.shards[i];
    const int64_t before = shard->seen;
    note_recorded(used[i], shard);
    loaded.space.revision += shard->seen != before ? 1 : 0;
  }
  loaded.is_settled = false;
  return store_space(connection, &loaded, failure);
}

}  // namespace

bool mint_past_records(Connection* connection, const NamespaceState& state, std::string_view ns,
                       std::string_view space, Failure* failure) noexcept {
  return mint_past(connection, state, space, &ns, failure);
}

bool mint_past_floor(Connection* connection, const NamespaceState& state,
                     Failure* failure) noexcept {
  return mint_past(connection, state, state.space.name(), nullptr, failure);
}

}  // namespace fence
