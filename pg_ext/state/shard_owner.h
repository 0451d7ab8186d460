// Who owns a shard right now: for claims of keys in a shard space, for assertions, and for the
// commits that rest on them.
#ifndef FENCE_PG_EXT_SHARD_OWNER_H
#define FENCE_PG_EXT_SHARD_OWNER_H

#include <string_view>

#include "core/shard/shard.h"
#include "core/state/ownership.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"

namespace fence {

// How many shards the space has. ZF012 where there is no such space.
int shards_of_space(std::string_view space);

// The number of a shard as text, which is the key of its name.
class ShardText {
 public:
  explicit ShardText(int shard) { size_ = static_cast<size_t>(pg_ltoa(shard, text_)); }
  std::string_view view() const { return {text_, size_}; }

 private:
  char text_[12];
  size_t size_;
};
int shard_of_text(std::string_view key);

// The name under which a shard is asserted; its key lives as long as the memory context.
RecordName shard_name(std::string_view space, int shard);

// Judges by what is committed now, whatever the snapshot. Not refused: the claimant owns the
// shard. It stays so to the end of the transaction only under Share of the space. The texts of a
// refusal live as long as the memory context.
Refusal judge_stored_shard(std::string_view space, int shard, const Claimant& claimant);

}  // namespace fence

#endif
