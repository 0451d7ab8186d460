// A whole shard space, from its rows to what core/ works with, and back.
#include <algorithm>

#include "core/base/failpoint.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/shard/shard_store.h"

namespace fence {

namespace {

// Finds the index of an executor by its hash, whose bytes are random.
class ExecutorIndex {
 public:
  explicit ExecutorIndex(const ShardSpace& space) : space_(space) {
    for (int i = 0; i < space.executor_count; ++i) {
      slots_[slot_of(space.executors[i].id)] = static_cast<int16_t>(i + 1);
    }
  }

  // Returns no_executor for nobody, and nothing for a hash that no executor has.
  std::optional<int> find(const WriterHash& id) const {
    if (is_nobody(id)) {
      return no_executor;
    }
    const int entry = slots_[slot_of(id)];
    return entry == 0 ? std::nullopt : std::optional(entry - 1);
  }

 private:
  static constexpr size_t slot_count = 4096;
  static_assert(slot_count > 2 * most_executors, "so that a search is short");

  // Returns the slot that has the executor, or else the free one where it belongs.
  size_t slot_of(const WriterHash& id) const {
    size_t at = (size_t{id.bytes[0]} << 8 | id.bytes[1]) % slot_count;
    while (slots_[at] != 0 && space_.executors[slots_[at] - 1].id != id) {
      at = (at + 1) % slot_count;
    }
    return at;
  }

  const ShardSpace& space_;
  int16_t slots_[slot_count] = {};  // Each has an index plus 1, or 0 if it is free.
};

void load_executors(Call& call, LoadedSpace& loaded, Arena& memory) {
  ShardSpace& space = loaded.space;
  space.executors = memory.make<Executor>(most_executors + 1);
  call.require_memory(space.executors != nullptr);
  for (Query row(call, Sql::executors, {loaded.stored.name}); row.next();) {
    Executor executor;
    if (space.executor_count == most_executors ||
        !take_executor(row, loaded.seal_key, loaded.stored.name, executor)) {
      return call.refuse(reasons::corrupt_shards);
    }
    const char* address = memory.copy(executor.address);
    if (address == nullptr) {
      return call.require_memory(false);
    }
    executor.address = {address, executor.address.size()};
    space.executors[space.executor_count++] = executor;
  }
  loaded.stored_executors = space.executor_count;
}

void load_shards(Call& call, LoadedSpace& loaded, Arena& memory) {
  ShardSpace& space = loaded.space;
  const int64_t wanted = loaded.stored.shards;
  space.shards = memory.make<Shard>(static_cast<size_t>(wanted));
  call.require_memory(space.shards != nullptr);
  const ExecutorIndex index(space);
  for (Query row(call, Sql::shards, {loaded.stored.name}); row.next();) {
    StoredShard stored;
    const bool is_next = take_shard(row, loaded.seal_key, loaded.stored.name, stored) &&
                         stored.shard == space.shard_count && stored.shard < wanted;
    const std::optional<int> owner = index.find(stored.owner);
    const std::optional<int> next = index.find(stored.next);
    if (!is_next || !owner || !next) {
      return call.refuse(reasons::corrupt_shards);
    }
    Shard& shard = space.shards[space.shard_count++] = Shard();
    shard.epoch = stored.epoch;
    shard.seen = stored.seen;
    shard.owner = *owner;
    shard.next = *next;
    shard.since_ms = stored.since_ms;
  }
  call.require(space.shard_count == wanted, reasons::corrupt_shards);
}

// Containers with boot ids of their own share the machine's clock. If each change of the id renewed
// all leases, that of a dead executor would never lapse while the others take turns.
bool runs_on_this_clock(const ShardSpace& space, int64_t now_ms) {
  int64_t latest_ms = 0;
  for (const Executor& executor : std::span(space.executors, space.executor_count)) {
    if (executor.tenure == Tenure::live) {
      latest_ms = std::max(latest_ms, executor.deadline_ms);
    }
  }
  return latest_ms > now_ms && latest_ms <= now_ms + space.lease_ms;
}

void store_executors(Call& call, const LoadedSpace& loaded) {
  for (int i = 0; i < loaded.space.executor_count && call.ok(); ++i) {
    const Executor& executor = loaded.space.executors[i];
    if (executor.changed && executor.tenure != Tenure::gone) {
      const Sql sql = i < loaded.stored_executors ? Sql::update_executor : Sql::insert_executor;
      write_executor(call, sql, loaded.seal_key, loaded.stored.name, executor);
    }
  }
}

StoredShard row_of_shard(const ShardSpace& space, int number) {
  const Shard& shard = space.shards[number];
  StoredShard row;
  row.shard = number;
  row.epoch = shard.epoch;
  row.seen = shard.seen;
  row.since_ms = shard.since_ms;
  if (shard.owner != no_executor) {
    row.owner = space.executors[shard.owner].id;
    row.writer = space.executors[shard.owner].writer;
  }
  if (shard.next != no_executor) {
    row.next = space.executors[shard.next].id;
  }
  return row;
}

void store_shards(Call& call, const LoadedSpace& loaded) {
  for (int i = 0; i < loaded.space.shard_count && call.ok(); ++i) {
    if (loaded.space.shards[i].changed) {
      write_shard(call, Sql::update_shard, loaded.seal_key, loaded.stored.name,
                  row_of_shard(loaded.space, i));
    }
  }
}

// Call this after store_shards, so that no shard names them any longer.
void remove_gone_executors(Call& call, const LoadedSpace& loaded) {
  for (int i = 0; i < loaded.stored_executors && call.ok(); ++i) {
    if (loaded.space.executors[i].tenure == Tenure::gone) {
      remove_executor(call, loaded.stored.name, loaded.space.executors[i]);
    }
  }
}

}  // namespace

LoadedSpace load_space(Call& call, const SealKey& seal_key, std::string_view name, Arena& memory) {
  const BootId here = read_boot_id(call);
  LoadedSpace loaded;
  loaded.seal_key = seal_key;
  loaded.stored = read_space(call, seal_key, name);
  if (!call.ok()) {
    return loaded;
  }
  ShardSpace& space = loaded.space;
  space.lease_ms = loaded.stored.lease_ms;
  space.revoke_ms = loaded.stored.revoke_ms;
  space.incarnation = loaded.stored.incarnation;
  space.revision = loaded.stored.revision;
  load_executors(call, loaded, memory);
  load_shards(call, loaded, memory);
  loaded.now_ms = boot_ms();
  if (call.ok() && loaded.stored.boot != here) {
    loaded.stored.boot = here;
    if (!runs_on_this_clock(space, loaded.now_ms)) {
      restart_clock(loaded.now_ms, &space);
    }
  }
  return loaded;
}

void store_space(Call& call, LoadedSpace& loaded) {
  if (!call.ok()) {
    return;
  }
  StoredSpace& stored = loaded.stored;
  const ShardSpace& space = loaded.space;
  stored.lease_ms = space.lease_ms;
  stored.revoke_ms = space.revoke_ms;
  stored.incarnation = space.incarnation;
  stored.revision = space.revision;
  stored.due_ms = loaded.is_settled ? next_due_ms(space, loaded.now_ms) : loaded.now_ms;
  store_executors(call, loaded);
  store_shards(call, loaded);
  if (call.ok()) {
    FENCE_FAILPOINT("shards.stored");
  }
  remove_gone_executors(call, loaded);
  write_space(call, Sql::update_space, loaded.seal_key, stored);
}

void insert_space(Call& call, const SealKey& seal_key, const StoredSpace& space, int64_t now_ms) {
  write_space(call, Sql::insert_space, seal_key, space);
  StoredShard row;
  row.since_ms = now_ms;
  for (row.shard = 0; row.shard < space.shards && call.ok(); ++row.shard) {
    write_shard(call, Sql::insert_shard, seal_key, space.name, row);
  }
}

}  // namespace fence
