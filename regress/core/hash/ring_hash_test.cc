// marks: quick
#include "core/hash/ring_hash.h"

#include <gtest/gtest.h>

#include <fstream>
#include <map>
#include <sstream>
#include <string>
#include <vector>

#include "core/delegation/membership.h"
#include "regress/core/json.h"
#include "regress/core/names.h"

namespace fence::test {
namespace {

// The file stands for other engines and clients as well; regress/conformance/vectors/ring_hash.py
// made it.
std::string golden() {
  std::ifstream file("regress/conformance/vectors/ring_hash.json");
  EXPECT_TRUE(file) << "the tests run in the top folder";
  std::stringstream text;
  text << file.rdbuf();
  return text.str();
}

// "[0]", "[1]", … of a list, as far as there are elements.
std::vector<std::string> elements(const Json& json, const std::string& list) {
  std::vector<std::string> paths;
  for (int i = 0;; ++i) {
    const std::string path = list + "[" + std::to_string(i) + "]";
    if (json.type(path) == "NULL") return paths;
    paths.push_back(path);
  }
}

TEST(RingHash, gives_the_hashes_of_the_golden_vectors) {
  const Json vectors(golden());
  ASSERT_TRUE(vectors.valid());
  const std::vector<std::string> hashes = elements(vectors, ".hashes");
  EXPECT_GT(hashes.size(), 15U);
  for (const std::string& vector : hashes) {
    RingHash hash;
    for (const std::string& text : elements(vectors, vector + ".texts")) {
      hash.add_text(vectors.at(text));
    }
    EXPECT_EQ(std::to_string(hash.finish()), vectors.at(vector + ".hash")) << vector;
  }
}

TEST(RingHash, gives_the_shards_of_the_golden_vectors) {
  const Json vectors(golden());
  const std::vector<std::string> shards = elements(vectors, ".shards");
  EXPECT_GT(shards.size(), 200U);
  for (const std::string& vector : shards) {
    const int count = std::stoi(vectors.at(vector + ".shards"));
    EXPECT_EQ(std::to_string(shard_of(vectors.at(vector + ".key"), count)),
              vectors.at(vector + ".shard"))
        << vector;
  }
}

// R5, R6.
TEST(HomeOf, gives_the_homes_of_the_golden_vectors) {
  const Json vectors(golden());
  const std::vector<std::string> homes = elements(vectors, ".homes");
  EXPECT_GT(homes.size(), 80U);
  for (const std::string& vector : homes) {
    std::vector<std::string> names;
    for (const std::string& name : elements(vectors, vector + ".homes")) {
      names.push_back(vectors.at(name));
    }
    const Names packed(names);
    const std::string_view home =
        home_of(packed.list(), vectors.at(vector + ".scope"), vectors.at(vector + ".key"));
    EXPECT_EQ(names.empty() ? "NULL" : std::string(home), vectors.at(vector + ".home")) << vector;
  }
}

// Which asking for it once more does not change.
TEST(RingHash, goes_on_after_it_was_asked) {
  RingHash asked;
  RingHash other;
  asked.add_text("ab");
  other.add_text("ab");
  EXPECT_EQ(asked.finish(), asked.finish());
  asked.add_text("c");
  other.add_text("c");
  EXPECT_EQ(asked.finish(), other.finish());
}

TEST(RingHash, spreads_keys_that_differ_in_their_last_byte_only) {
  constexpr int shards = 16;
  std::vector<int> found(shards);
  for (int i = 0; i < 16000; ++i) {
    ++found[static_cast<size_t>(shard_of("order-" + std::to_string(i), shards))];
  }
  for (const int count : found) {
    EXPECT_GT(count, 850);
    EXPECT_LT(count, 1150);
  }
}

std::string home_of_order(const Names& homes, int number) {
  return std::string(home_of(homes.list(), "orders", "o-" + std::to_string(number)));
}

// R1.
TEST(HomeOf, does_not_depend_on_the_order_of_the_names) {
  const Names one({"db-1", "db-2", "db-3"});
  const Names other({"db-3", "db-1", "db-2"});
  for (int i = 0; i < 200; ++i) {
    EXPECT_EQ(home_of_order(one, i), home_of_order(other, i));
  }
}

// R2.
TEST(HomeOf, gives_each_home_its_share) {
  constexpr int keys = 200000;
  std::vector<std::string> names;
  for (int i = 1; i <= 12; ++i) {
    names.push_back("db-" + std::to_string(i));
  }
  const Names homes(names);
  std::map<std::string, int> found;
  for (int i = 0; i < keys; ++i) {
    ++found[home_of_order(homes, i)];
  }
  for (const std::string& name : names) {
    EXPECT_GT(found[name], 0.95 * keys / 12) << name;
    EXPECT_LT(found[name], 1.05 * keys / 12) << name;
  }
}

// R3.
TEST(HomeOf, moves_the_keys_of_who_leaves_and_no_others) {
  const Names three({"db-1", "db-2", "db-3"});
  const Names two({"db-1", "db-3"});
  int moved = 0;
  for (int i = 0; i < 600; ++i) {
    const std::string before = home_of_order(three, i);
    const bool left = before == "db-2";
    moved += left ? 1 : 0;
    EXPECT_EQ(home_of_order(two, i) == before, !left) << i;
  }
  EXPECT_GT(moved, 50);
  EXPECT_LT(moved, 500);
}

}  // namespace
}  // namespace fence::test
