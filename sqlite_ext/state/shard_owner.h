// Who owns a shard right now: for claims of keys in a shard space, and for assertions.
#ifndef FENCE_SQLITE_EXT_SHARD_OWNER_H
#define FENCE_SQLITE_EXT_SHARD_OWNER_H

#include "core/base/text_sink.h"
#include "core/state/ownership.h"
#include "sqlite_ext/state/shard_store.h"

namespace fence {

// The number of a shard as text: its name beside that of its space.
class ShardText {
 public:
  explicit ShardText(int64_t shard) noexcept {
    TextSink sink(text_, sizeof text_);
    sink.put_number(shard);
    size_ = sink.size();
  }
  std::string_view view() const noexcept { return {text_, size_}; }

 private:
  char text_[24];
  size_t size_;
};

// Fails where the claimant may not act for the shard, which must be one of the space. The texts of
// the refusal are kept by the connection.
bool judge_owner_of_shard(Connection* connection, const SealKey& seal_key, const StoredSpace& space,
                          int shard, const Claimant& claimant, Failure* failure) noexcept;

// The same for the shard of a key, in a space whose name is known only.
bool judge_owner_of_key(Connection* connection, const SealKey& seal_key, std::string_view space,
                        std::string_view key, const Claimant& claimant, Failure* failure) noexcept;

}  // namespace fence

#endif
