#include "core/hash/ring_hash.h"

namespace fence {

void RingHash::add_byte(unsigned char byte) noexcept {
  state_ = (state_ ^ byte) * 0x00000100000001b3;
}

void RingHash::add_text(std::string_view text) noexcept {
  uint64_t size = text.size();
  for (int i = 0; i < 8; ++i, size >>= 8) {
    add_byte(static_cast<unsigned char>(size & 0xff));
  }
  for (const char c : text) {
    add_byte(static_cast<unsigned char>(c));
  }
}

uint64_t RingHash::finish() const noexcept {
  uint64_t mixed = state_;
  mixed = (mixed ^ mixed >> 33) * 0xff51afd7ed558ccd;
  mixed = (mixed ^ mixed >> 33) * 0xc4ceb9fe1a85ec53;
  return mixed ^ mixed >> 33;
}

int shard_of(std::string_view key, int shards) noexcept {
  RingHash hash;
  hash.add_text(key);
  return static_cast<int>(hash.finish() % static_cast<uint64_t>(shards));
}

}  // namespace fence
