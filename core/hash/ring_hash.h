// The hash by which keys are spread: over the shards of a space, and over the homes of record
// locks. Everybody who routes must come to the same answer, so it is part of the contract:
// regress/conformance/vectors/ring_hash.json holds golden values for every engine and client.
#ifndef FENCE_CORE_RING_HASH_H
#define FENCE_CORE_RING_HASH_H

#include <cstdint>
#include <string_view>

namespace fence {

// FNV-1a of 64 bits (G. Fowler, L. C. Noll, K.-P. Vo) over each text's length, as 8 bytes with the
// least significant first, and its bytes; then the finalizer of MurmurHash3 (A. Appleby), without
// which short texts that differ in their last byte only come to lie side by side.
class RingHash {
 public:
  void add_text(std::string_view text) noexcept;
  uint64_t finish() const noexcept;

 private:
  void add_byte(unsigned char byte) noexcept;

  uint64_t state_ = 0xcbf29ce484222325;
};

// Which of shards (1 and up) the key belongs to: the hash of the key alone, modulo their number.
int shard_of(std::string_view key, int shards) noexcept;

}  // namespace fence

#endif
