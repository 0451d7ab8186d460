// How shards and their spaces are named in locks and assertions.
#ifndef FENCE_PG_EXT_SHARD_NAME_H
#define FENCE_PG_EXT_SHARD_NAME_H

#include <string_view>

#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"

namespace fence {

// The hash that stands in the lock tags of a space (key_lock.h: key_tag, lock_for_claim). No
// record's, but by accident. Exclusive: the shards of the space may move. Share: they stay.
uint64_t space_hash(std::string_view space) noexcept;

// That of the space which the namespace is bound to; 0 if none.
uint64_t bound_space_hash(std::string_view ns);

// The name by which a space is locked.
inline RecordName space_name(std::string_view space) {
  return {space, {}, space_hash(space), Kind::shard};
}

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

}  // namespace fence

#endif
