#include "pg_ext/state/shard_owner.h"

#include "core/base/number.h"
#include "pg_ext/state/shard_store.h"

namespace fence {

int shards_of_space(std::string_view space) { return find_space(space).shards; }

int shard_of_text(std::string_view key) { return static_cast<int>(parse_decimal(key).value); }

RecordName shard_name(std::string_view space, int shard) {
  return {space, psprintf("%d", shard), space_hash(space), Kind::shard};
}

Refusal judge_stored_shard(std::string_view space, int shard, const Claimant& claimant) {
  const StoredShard stored = read_shard(space, shard);
  const Reason* reason = judge_shard(stored.ownership(), claimant);
  if (reason == nullptr) {
    return {};
  }
  return shard_refusal(reason, stored.ownership(),
                       {space, shard, find_address(space, stored.owner)}, claimant);
}

}  // namespace fence
