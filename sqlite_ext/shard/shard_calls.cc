// The calls about a space itself: shard_space_create, shard_revision and shard_of. fence_shard
// needs no space.
#include "core/hash/ring_hash.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

// Only the times of an existing space can change. Those that are running keep their old length.
void change_times(Call& call, const SealKey& seal_key, const StoredSpace& wanted) {
  LoadedSpace loaded = load_space(call, seal_key, wanted.name);
  call.require(loaded.stored.shards == wanted.shards, reasons::other_shard_count,
               loaded.stored.shards);
  loaded.space.lease_ms = wanted.lease_ms;
  loaded.space.revoke_ms = wanted.revoke_ms;
  loaded.is_settled = false;
  store_space(call, loaded);
}

void create_space(Call& call, StoredSpace wanted) {
  const SealKey seal_key = read_control(call).seal_key;
  if (find_space(call, seal_key, wanted.name)) {
    return change_times(call, seal_key, wanted);
  }
  wanted.boot = read_boot_id(call);
  insert_space(call, seal_key, wanted, boot_ms());
}

Maybe<int64_t> read_revision(Call& call, std::string_view name) {
  const SealKey seal_key = look_at_control(call).seal_key;
  if (const StoredSpace space = read_space(call, seal_key, name); boot_ms() < space.due_ms) {
    return space.revision;
  }
  // An unfinished statement keeps one snapshot for the others, whose rows must agree.
  Query snapshot(call, Sql::read_control);
  snapshot.expect_row();
  LoadedSpace loaded = load_space(call, seal_key, name);
  return call.ok() ? settled_revision(loaded.now_ms, &loaded.space) : Maybe<int64_t>();
}

}  // namespace

// (space, shards[, lease_ms[, revoke_ms]])
FENCE_FUNCTION(shard_space_create) {
  const ShardSpace defaults;
  StoredSpace wanted;
  wanted.name = call.name(0, reasons::bad_space);
  wanted.shards = call.bounded(1, 1, most_shards, reasons::bad_shards);
  wanted.lease_ms = call.is_given(2)
                        ? call.bounded(2, least_lease_ms, most_lease_ms, reasons::bad_lease_ms)
                        : defaults.lease_ms;
  wanted.revoke_ms = call.is_given(3) ? call.bounded(3, 0, most_revoke_ms, reasons::bad_revoke_ms)
                                      : defaults.revoke_ms;
  run_alone(call, [&] { create_space(call, wanted); });
}

// (space): the revision, or NULL if a renewal would change it.
FENCE_FUNCTION(shard_revision, .answers_when_doomed = true, .only_asks = true) {
  call.result(read_revision(call, call.name(0, reasons::bad_space)));
}

// (space, key): the key's shard. Its name in SQL is shard_of.
FENCE_FUNCTION(shard_of_key, .answers_when_doomed = true, .only_asks = true) {
  KeyDigits digits;
  const std::string_view name = call.name(0, reasons::bad_space);
  const std::string_view key = call.key_or_number(1, digits);
  const StoredSpace space = read_space(call, look_at_control(call).seal_key, name);
  if (call.ok()) {
    call.result(shard_of(key, static_cast<int>(space.shards)));
  }
}

// (key, shards): the key's shard. A CHECK or an index may run this inside another call.
FENCE_PURE_FUNCTION(fence_shard) {
  KeyDigits digits;
  const std::string_view key = call.key_or_number(0, digits);
  const int64_t shards = call.bounded(1, 1, INT32_MAX, reasons::bad_shard_count);
  if (call.ok()) {
    call.result(shard_of(key, static_cast<int>(shards)));
  }
}

}  // namespace fence
