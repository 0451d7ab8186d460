#include "core/hash/siphash.h"

#include <cstring>

namespace fence {
namespace {

constexpr uint64_t rotate_left(uint64_t word, int bits) noexcept {
  return (word << bits) | (word >> (64 - bits));
}

// Reads and writes least significant byte first. Of a loop over the bytes GCC makes no single move.
constexpr uint64_t little_endian(uint64_t word) noexcept {
  return __BYTE_ORDER__ == __ORDER_LITTLE_ENDIAN__ ? word : __builtin_bswap64(word);
}

uint64_t load_little_endian(const unsigned char* bytes) noexcept {
  uint64_t word = 0;
  memcpy(&word, bytes, sizeof word);
  return little_endian(word);
}

void store_little_endian(uint64_t word, unsigned char* bytes) noexcept {
  word = little_endian(word);
  memcpy(bytes, &word, sizeof word);
}

// One SipRound (figure 2.1 of the paper). A call costs as much again.
[[gnu::always_inline]] inline void sip_round(uint64_t (&v)[4]) noexcept {
  v[0] += v[1];
  v[1] = rotate_left(v[1], 13) ^ v[0];
  v[0] = rotate_left(v[0], 32);
  v[2] += v[3];
  v[3] = rotate_left(v[3], 16) ^ v[2];
  v[0] += v[3];
  v[3] = rotate_left(v[3], 21) ^ v[0];
  v[2] += v[1];
  v[1] = rotate_left(v[1], 17) ^ v[2];
  v[2] = rotate_left(v[2], 32);
}

// Mixes in 8 bytes of the message: the 2 of SipHash-2-4.
[[gnu::always_inline]] inline void absorb(uint64_t (&v)[4], uint64_t word) noexcept {
  v[3] ^= word;
  sip_round(v);
  sip_round(v);
  v[0] ^= word;
}

// What is left over of a word that is put behind so many pending bits. Two shifts, since one by 64
// is undefined.
constexpr uint64_t left_over(uint64_t word, unsigned pending) noexcept {
  return word >> 1 >> (63 - pending);
}

// Half of the result: the 4 of SipHash-2-4.
uint64_t squeeze(uint64_t (&v)[4]) noexcept {
  for (int i = 0; i < 4; ++i) sip_round(v);
  return v[0] ^ v[1] ^ v[2] ^ v[3];
}

// Mixes in 8 bytes at a time of a text whose length is known otherwise: its last word may begin
// before the one ahead of it has ended.
[[gnu::always_inline]] inline void absorb_quickly(uint64_t (&v)[4],
                                                  std::string_view text) noexcept {
  const auto put = [&v](uint64_t word) {
    v[3] ^= word;
    sip_round(v);
    v[0] ^= word;
  };
  const auto* bytes = reinterpret_cast<const unsigned char*>(text.data());
  size_t at = 0;
  for (; at + 8 <= text.size(); at += 8) put(load_little_endian(bytes + at));
  if (at == text.size()) return;
  if (at != 0) {
    put(load_little_endian(bytes + text.size() - 8));
    return;
  }
  uint64_t word = 0;
  for (size_t i = 0; i < text.size(); ++i) word |= uint64_t{bytes[i]} << (8 * i);
  put(word);
}

}  // namespace

bool operator==(const Seal& left, const Seal& right) noexcept {
  return memcmp(left.bytes, right.bytes, sizeof left.bytes) == 0;
}

bool operator!=(const Seal& left, const Seal& right) noexcept { return !(left == right); }

// The constants are the ASCII text "somepseudorandomlygeneratedbytes", most significant byte first;
// 0xee tells the 128-bit variant from the 64-bit one.
SipHash128::SipHash128(const unsigned char key[16]) noexcept {
  const uint64_t k0 = load_little_endian(key);
  const uint64_t k1 = load_little_endian(key + 8);
  v_[0] = k0 ^ 0x736f6d6570736575;
  v_[1] = k1 ^ 0x646f72616e646f6d ^ 0xee;
  v_[2] = k0 ^ 0x6c7967656e657261;
  v_[3] = k1 ^ 0x7465646279746573;
}

void SipHash128::add(const void* data, size_t size) noexcept {
  const auto* next = static_cast<const unsigned char*>(data);
  const unsigned pending = static_cast<unsigned>(size_ % 8) * 8;
  size_ += size;

  // Copies stay in registers: for all that the compiler knows, data points at the members.
  uint64_t v[4] = {v_[0], v_[1], v_[2], v_[3]};
  uint64_t begun = word_;
  for (; size >= 8; size -= 8, next += 8) {
    const uint64_t word = load_little_endian(next);
    absorb(v, begun | word << pending);
    begun = left_over(word, pending);
  }
  uint64_t rest = 0;
  for (unsigned i = 0; i < size; ++i) rest |= uint64_t{next[i]} << (8 * i);
  begun |= rest << pending;
  if (pending + 8 * size >= 64) {
    absorb(v, begun);
    begun = left_over(rest, pending);
  }
  word_ = begun;
  for (int i = 0; i < 4; ++i) v_[i] = v[i];
}

void SipHash128::add_u64(uint64_t number) noexcept {
  const unsigned pending = static_cast<unsigned>(size_ % 8) * 8;
  size_ += 8;
  absorb(v_, word_ | number << pending);
  word_ = left_over(number, pending);
}

void SipHash128::add_text(std::string_view text) noexcept {
  add_u64(text.size());
  add(text.data(), text.size());
}

Seal SipHash128::finish() const noexcept {
  uint64_t v[4];
  memcpy(v, v_, sizeof v);
  // The last word is what is pending, with the length modulo 256 on top.
  absorb(v, word_ | size_ << 56);

  Seal seal;
  v[2] ^= 0xee;
  store_little_endian(squeeze(v), seal.bytes);
  v[1] ^= 0xdd;
  store_little_endian(squeeze(v), seal.bytes + 8);
  return seal;
}

uint64_t hash_for_table(const uint64_t (&seed)[2], std::string_view first,
                        std::string_view second) noexcept {
  uint64_t v[4] = {seed[0] ^ 0x736f6d6570736575, seed[1] ^ 0x646f72616e646f6d,
                   seed[0] ^ 0x6c7967656e657261, seed[1] ^ 0x7465646279746573};
  const uint64_t sizes = first.size() | uint64_t{second.size()} << 32;
  v[3] ^= sizes;
  sip_round(v);
  v[0] ^= sizes;
  absorb_quickly(v, first);
  absorb_quickly(v, second);
  v[2] ^= 0xff;
  for (int i = 0; i < 3; ++i) sip_round(v);
  return v[0] ^ v[1] ^ v[2] ^ v[3];
}

}  // namespace fence
