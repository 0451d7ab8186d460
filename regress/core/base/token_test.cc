// marks: quick
#include "core/base/token.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace fence::test {
namespace {

// R41.
TEST(Token, IsOrderedByEpochThenIncarnationThenCounter) {
  const std::vector<Token> ascending = {{1, 1, 5},        {1, 1, 6},         {1, 2, 1},
                                        {2, 1, 1},        {2, 1, INT64_MAX}, {2, INT64_MAX, 0},
                                        {INT64_MAX, 0, 0}};
  for (size_t i = 0; i < ascending.size(); ++i) {
    for (size_t j = 0; j < ascending.size(); ++j) {
      EXPECT_EQ(ascending[i] < ascending[j], i < j) << i << " " << j;
      EXPECT_EQ(ascending[i] == ascending[j], i == j) << i << " " << j;
      const std::string left = spell_token(ascending[i]).text;
      EXPECT_EQ(left < spell_token(ascending[j]).text, i < j) << "texts are in another order";
    }
  }
}

TEST(Token, HasOneSpelling) {
  const TokenText spelled = spell_token({1, 255, INT64_MAX});
  EXPECT_STREQ(spelled.text, "0000000000000001-00000000000000ff-7fffffffffffffff");
  Token parsed;
  ASSERT_TRUE(parse_token(spelled.view(), &parsed));
  EXPECT_EQ(parsed, (Token{1, 255, INT64_MAX}));
}

// M2.
TEST(Token, IsNothingElse) {
  const std::string sound = "0000000000000001-00000000000000ff-0000000000000007";
  Token untouched = {9, 9, 9};
  for (const std::string& text : std::vector<std::string>{
           "", "7", sound + " ", " " + sound, sound.substr(1), "{" + sound.substr(1),
           "8000000000000000" + sound.substr(16),
           "0000000000000001_00000000000000ff-0000000000000007",
           "0000000000000001-00000000000000FF-0000000000000007",
           "0000000000000001-00000000000000ff-000000000000000g",
           "000000000000000x-00000000000000ff-0000000000000007",
           sound.substr(0, 49) + std::string(1, '\0'), sound.substr(0, 34) + "-000000000000007"}) {
    EXPECT_FALSE(parse_token(text, &untouched)) << text;
    EXPECT_EQ(untouched, (Token{9, 9, 9}));
  }
}

}  // namespace
}  // namespace fence::test
