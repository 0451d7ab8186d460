#include "sqlite_ext/state/shard_owner.h"

#include "core/base/ring_hash.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

bool judge_owner_of_shard(Connection* connection, const SealKey& seal_key, const StoredSpace& space,
                          int shard, const Claimant& claimant, Failure* failure) noexcept {
  StoredShard stored;
  if (!read_shard(connection, seal_key, space.name, shard, &stored, failure)) {
    return false;
  }
  const Record record = record_of_row(stored.epoch, stored.writer, false);
  const Reason* reason = judge_shard(record, claimant);
  if (reason == nullptr) {
    return true;
  }
  Arena arena;
  Executor owner;
  bool found = false;
  if (!is_nobody(stored.owner) && !find_executor(connection, seal_key, space.name, stored.owner,
                                                 &arena, &owner, &found, failure)) {
    return false;
  }
  ShardNames* kept = &connection->shard_names;
  const ShardName name = {copy_bytes(space.name, kept->space), shard,
                          copy_bytes(owner.address, kept->address)};
  failure->refuse(shard_refusal(reason, record, name, claimant));
  return false;
}

bool judge_owner_of_key(Connection* connection, const SealKey& seal_key, std::string_view space,
                        std::string_view key, const Claimant& claimant, Failure* failure) noexcept {
  StoredSpace stored;
  return read_space(connection, seal_key, space, &stored, failure) &&
         judge_owner_of_shard(connection, seal_key, stored,
                              shard_of(key, static_cast<int>(stored.shards)), claimant, failure);
}

}  // namespace fence
