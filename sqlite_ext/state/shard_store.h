// A shard space as the file holds it: the row of the space, those of its shards and executors. What
// is read of them is compared with its seal; ZF019 where it was changed past Fence.
#ifndef FENCE_SQLITE_EXT_SHARD_STORE_H
#define FENCE_SQLITE_EXT_SHARD_STORE_H

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

struct Connection;

// The whole space, for core/ to work with, and what of it is stored.
struct LoadedSpace {
  SealKey seal_key;
  StoredSpace stored;
  ShardSpace space;
  int stored_executors = 0;  // the first of them
  int64_t now_ms = 0;
};

// Reads the control row. ZF012 where the file's format knows no shard spaces. A call that acts asks
// check_generation as well, behind what else is ZF012.
bool look_at_shards_control(Connection* connection, Control* control, Failure* failure) noexcept;
bool check_shards_format(int64_t format, Failure* failure) noexcept;

// The row of a space, whose name must live as long as *space. found: there is one.
bool find_space(Connection* connection, const SealKey& seal_key, std::string_view name,
                StoredSpace* space, bool* found, Failure* failure) noexcept;
// ZF012 where there is none.
bool read_space(Connection* connection, const SealKey& seal_key, std::string_view name,
                StoredSpace* space, Failure* failure) noexcept;

// One shard, which must be one of the space.
bool read_shard(Connection* connection, const SealKey& seal_key, std::string_view space,
                int64_t shard, StoredShard* stored, Failure* failure) noexcept;

// One executor; its address lies in the arena. found: there is one.
bool find_executor(Connection* connection, const SealKey& seal_key, std::string_view space,
                   const WriterHash& id, Arena* arena, Executor* executor, bool* found,
                   Failure* failure) noexcept;

// The shards of an executor, in their order.
struct OwnShards {
  StoredShard* shards = nullptr;
  int count = 0;
};
bool read_own_shards(Connection* connection, const SealKey& seal_key, const StoredSpace& space,
                     const WriterHash& owner, Arena* arena, OwnShards* own,
                     Failure* failure) noexcept;

// All of it, under main's write lock. Says what time it is: where that of the space is one of
// another life of the machine, all leases begin again.
bool load_space(Connection* connection, const SealKey& seal_key, std::string_view name,
                Arena* arena, LoadedSpace* loaded, Failure* failure) noexcept;

// Stores what has changed of it, and when something will be due.
bool store_space(Connection* connection, LoadedSpace* loaded, Failure* failure) noexcept;

// A space that is new, with its shards, which nobody has owned yet.
bool insert_space(Connection* connection, const SealKey& seal_key, const StoredSpace& space,
                  int64_t now_ms, Failure* failure) noexcept;

bool update_executor(Connection* connection, const SealKey& seal_key, std::string_view space,
                     const Executor& executor, Failure* failure) noexcept;

namespace reasons {
extern const Reason corrupt_shards;
}  // namespace reasons

}  // namespace fence

#endif
