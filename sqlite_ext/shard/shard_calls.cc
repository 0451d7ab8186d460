// The calls about a space itself: shard_space_create, shard_of.
#include "core/base/argument.h"
#include "core/base/ring_hash.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/boot_clock.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/state/shard_rows.h"
#include "sqlite_ext/state/shard_store.h"
#include "sqlite_ext/txn/own_transaction.h"

namespace fence {

namespace {

const Reason other_number = {Code::configuration,
                             "the space has %n shards, which is fixed for good",
                             "keep that number, or create another space"};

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
    failure->refuse(other_number, loaded.stored.shards);
    return false;
  }
  loaded.space.lease_ms = wanted.lease_ms;
  loaded.space.revoke_ms = wanted.revoke_ms;
  return store_space(connection, &loaded, failure);
}

bool create_locked(Connection* connection, const StoredSpace& wanted, Failure* failure) noexcept {
  Control control;
  StoredSpace space = wanted;
  bool found = false;
  if (!look_at_shards_control(connection, &control, failure) ||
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

}  // namespace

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
      !read_name(values[1], reasons::bad_key, &key, &failure) ||
      !look_at_shards_control(connection, &control, &failure) ||
      !read_space(connection, control.seal_key, name, &space, &failure)) {
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, shard_of(key, static_cast<int>(space.shards)));
}

}  // namespace fence
