// marks: quick
#include "core/hash/siphash.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <cstring>
#include <string>
#include <utility>
#include <vector>

#include "regress/core/hex.h"

namespace fence::test {
namespace {

// The key of the reference vectors; the message of vector n is the bytes 0, 1, .. n-1.
constexpr unsigned char reference_key[16] = {0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15};

constexpr const char* reference_seals[] = {
    "a3817f04ba25a8e66df67214c7550293", "da87c1d86b99af44347659119b22fc45",
    "8177228da4a45dc7fca38bdef60affe4", "9c70b60c5267a94e5f33b6b02985ed51",
    "f88164c12d9c8faf7d0f6e7c7bcd5579", "1368875980776f8854527a07690e9627",
    "14eeca338b208613485ea0308fd7a15e", "a1f1ebbed8dbc153c0b84aa61ff08239",
    "3b62a9ba6258f5610f83e264f31497b4", "264499060ad9baabc47f8b02bb6d71ed",
    "00110dc378146956c95447d3f3d0fbba", "0151c568386b6677a2b4dc6f81e5dc18",
    "d626b266905ef35882634df68532c125", "9869e247e9c08b10d029934fc4b952f7",
    "31fcefac66d7de9c7ec7485fe4494902", "5493e99933b0a8117e08ec0f97cfc3d9",
    "6ee2a4ca67b054bbfd3315bf85230577", "473d06e8738db89854c066c47ae47740",
    "a426e5e423bf4885294da481feaef723", "78017731cf65fab074d5208952512eb1",
    "9e25fc833f2290733e9344a5e83839eb", "568e495abe525a218a2214cd3e071d12",
    "4a29b54552d16b9a469c10528eff0aae", "c9d184ddd5a9f5e0cf8ce29a9abf691c",
    "2db479ae78bd50d8882a8a178a6132ad", "8ece5f042d5e447b5051b9eacb8d8f6f",
    "9c0b53b4b3c307e87eaee08678141f66", "abf248af69a6eae4bfd3eb2f129eeb94",
    "0664da1668574b88b935f3027358aef4", "aa4b9dc4bf337de90cd4fd3c467c6ab7",
    "ea5c7f471faf6bde2b1ad7d4686d2287", "2939b0183223fafc1723de4f52c43d35",
    "7c3956ca5eeafc3e363e9d556546eb68", "77c6077146f01c32b6b69d5f4ea9ffcf",
    "37a6986cb8847edf0925f0f1309b54de", "a705f0e69da9a8f907241a2e923c8cc8",
    "3dc47d1f29c448461e9e76ed904f6711", "0d62bf01e6fc0e1a0d3c4751c5d3692b",
    "8c03468bca7c669ee4fd5e084bbee7b5", "528a5bb93baf2c9c4473cce5d0d22bd9",
    "df6a301e95c95dad97ae0cc8c6913bd8", "801189902c857f39e73591285e70b6db",
    "e617346ac9c231bb3650ae34ccca0c5b", "27d93437efb721aa401821dcec5adf89",
    "89237d9ded9c5e78d8b1c9b166cc7342", "4a6d8091bf5e7d651189fa94a250b14c",
    "0e33f96055e7ae893ffc0e3dcf492902", "e61c432b720b19d18ec8d84bdc63151b",
    "f7e5aef549f782cf379055a608269b16", "438d030fd0b7a54fa837f2ad201a6403",
    "a590d3ee4fbf04e3247e0d27f286423f", "5fe2c1a172fe93c4b15cd37caef9f538",
    "2c97325cbd06b36eb2133dd08b3a017c", "92c814227a6bca949ff0659f002ad39e",
    "dce850110bd8328cfbd50841d6911d87", "67f14984c7da791248e32bb5922583da",
    "1938f2cf72d54ee97e94166fa91d2a36", "74481e9646ed49fe0f6224301604698e",
    "57fca5de98a9d6d8006438d0583d8a1d", "9fecde1cefdc1cbed4763674d9575359",
    "e3040c00eb28f15366ca73cbd872e740", "7697009a6a831dfecca91c5993670f7a",
    "5853542321f567a005d547a4f04759bd", "5150d1772f50834a503e069a973fbd7c",
};

std::vector<unsigned char> counting_bytes(size_t size) {
  std::vector<unsigned char> bytes(size);
  for (size_t i = 0; i < size; ++i) bytes[i] = static_cast<unsigned char>(i % 251);
  return bytes;
}

std::string text_of(const Seal& seal) { return hex(seal.bytes, sizeof seal.bytes); }

Seal seal_of(const std::vector<unsigned char>& message) {
  SipHash128 hash(reference_key);
  hash.add(message.data(), message.size());
  return hash.finish();
}

TEST(SipHash128, gives_the_64_reference_seals) {
  size_t length = 0;
  for (const char* const expected : reference_seals) {
    EXPECT_EQ(text_of(seal_of(counting_bytes(length))), expected) << length << " bytes";
    ++length;
  }
  EXPECT_EQ(length, 64U);
}

// The length enters the last word modulo 256, which the reference vectors are too short to show.
// Checked against OpenSSL's SIPHASH.
TEST(SipHash128, gives_the_seal_of_a_message_longer_than_256_bytes) {
  EXPECT_EQ(text_of(seal_of(counting_bytes(1000))), "79fe0b0c91f03f2e6e1131dd194381f2");
}

TEST(SipHash128, does_not_depend_on_where_a_message_is_cut_in_three) {
  for (size_t length = 0; length <= 40; ++length) {
    const std::vector<unsigned char> message = counting_bytes(length);
    const Seal whole = seal_of(message);
    for (size_t first = 0; first <= length; ++first) {
      for (size_t second = first; second <= length; ++second) {
        SipHash128 hash(reference_key);
        hash.add(message.data(), first);
        hash.add(message.data() + first, second - first);
        hash.add(message.data() + second, length - second);
        ASSERT_EQ(text_of(hash.finish()), text_of(whole))
            << length << " bytes, cut at " << first << " and " << second;
      }
    }
  }
}

TEST(SipHash128, does_not_depend_on_the_size_of_the_pieces) {
  const std::vector<unsigned char> message = counting_bytes(1000);
  const Seal whole = seal_of(message);
  for (size_t piece = 1; piece <= 17; ++piece) {
    SipHash128 hash(reference_key);
    for (size_t at = 0; at < message.size(); at += piece) {
      hash.add(message.data() + at, std::min(piece, message.size() - at));
    }
    EXPECT_EQ(text_of(hash.finish()), text_of(whole)) << "pieces of " << piece;
  }
}

TEST(SipHash128, can_be_asked_for_its_seal_and_go_on) {
  const std::vector<unsigned char> message = counting_bytes(20);
  SipHash128 hash(reference_key);
  hash.add(message.data(), 11);
  EXPECT_EQ(text_of(hash.finish()), reference_seals[11]);
  EXPECT_EQ(text_of(hash.finish()), reference_seals[11]) << "asked twice";
  hash.add(message.data() + 11, 9);
  EXPECT_EQ(text_of(hash.finish()), reference_seals[20]);
}

TEST(SipHash128, takes_a_null_pointer_for_no_bytes) {
  SipHash128 hash(reference_key);
  hash.add(nullptr, 0);
  EXPECT_EQ(text_of(hash.finish()), reference_seals[0]);
}

TEST(SipHash128, adds_numbers_least_significant_byte_first) {
  SipHash128 hash(reference_key);
  hash.add_u64(0x0706050403020100);
  EXPECT_EQ(text_of(hash.finish()), reference_seals[8]);
}

TEST(SipHash128, adds_texts_with_their_length_before_them) {
  SipHash128 expected(reference_key);
  const unsigned char message[] = {3, 0, 0, 0, 0, 0, 0, 0, 'a', '\0', 'b'};
  expected.add(message, sizeof message);

  SipHash128 hash(reference_key);
  hash.add_text(std::string_view("a\0b", 3));
  EXPECT_EQ(text_of(hash.finish()), text_of(expected.finish()));
}

TEST(SipHash128, tells_apart_texts_whose_border_moved) {
  const std::pair<const char*, const char*> pairs[] = {
      {"a", "bc"}, {"ab", "c"}, {"abc", ""}, {"", "abc"}};
  std::vector<std::string> seals;
  for (const auto& [left, right] : pairs) {
    SipHash128 hash(reference_key);
    hash.add_text(left);
    hash.add_text(right);
    for (const std::string& other : seals) EXPECT_NE(text_of(hash.finish()), other);
    seals.push_back(text_of(hash.finish()));
  }
}

TEST(SipHash128, depends_on_every_bit_of_the_key) {
  const Seal original = seal_of(counting_bytes(9));
  for (int bit = 0; bit < 128; ++bit) {
    unsigned char key[16];
    memcpy(key, reference_key, sizeof key);
    key[bit / 8] = static_cast<unsigned char>(key[bit / 8] ^ (1 << (bit % 8)));
    SipHash128 hash(key);
    hash.add(counting_bytes(9).data(), 9);
    EXPECT_NE(hash.finish(), original) << "bit " << bit;
  }
}

TEST(HashForTable, is_the_same_for_the_same_texts_wherever_they_lie) {
  for (size_t size = 0; size < 40; ++size) {
    const std::string text(size, 'x');
    const std::string moved = "y" + text + "y";
    EXPECT_EQ(hash_for_table({1, 2}, "ns", text),
              hash_for_table({1, 2}, "ns", std::string_view(moved).substr(1, size)))
        << size;
  }
}

TEST(HashForTable, depends_on_every_byte_and_on_where_the_first_text_ends) {
  std::vector<uint64_t> hashes;
  const auto is_new = [&hashes](uint64_t hash) {
    const bool found = std::find(hashes.begin(), hashes.end(), hash) != hashes.end();
    hashes.push_back(hash);
    return !found;
  };
  for (size_t size = 0; size < 40; ++size) {
    const std::string text(size, 'x');
    for (size_t border = 0; border <= size; ++border) {
      const std::string_view all = text;
      EXPECT_TRUE(is_new(hash_for_table({1, 2}, all.substr(0, border), all.substr(border))));
    }
    for (size_t at = 0; at < size; ++at) {
      std::string other = text;
      other[at] = '\x80';
      EXPECT_TRUE(is_new(hash_for_table({1, 2}, other, ""))) << size << ", byte " << at;
      EXPECT_TRUE(is_new(hash_for_table({1, 2}, "", other))) << size << ", byte " << at;
    }
  }
}

TEST(HashForTable, depends_on_every_bit_of_the_seed) {
  const uint64_t original = hash_for_table({1, 2}, "orders", "o-17");
  for (int bit = 0; bit < 64; ++bit) {
    EXPECT_NE(hash_for_table({1 ^ uint64_t{1} << bit, 2}, "orders", "o-17"), original) << bit;
    EXPECT_NE(hash_for_table({1, 2 ^ uint64_t{1} << bit}, "orders", "o-17"), original) << bit;
  }
}

TEST(Seal, is_equal_only_if_all_its_bytes_are) {
  const Seal seal = seal_of(counting_bytes(3));
  EXPECT_TRUE(seal == seal_of(counting_bytes(3)));
  EXPECT_FALSE(seal != seal_of(counting_bytes(3)));
  for (size_t i = 0; i < sizeof seal.bytes; ++i) {
    Seal other = seal;
    other.bytes[i] ^= 1;
    EXPECT_FALSE(seal == other) << "byte " << i;
    EXPECT_TRUE(seal != other) << "byte " << i;
  }
}

}  // namespace
}  // namespace fence::test
