// marks: quick
#include <gtest/gtest.h>

#include "core/base/name.h"
#include "regress/core/names.h"

namespace fence::test {
namespace {

std::vector<std::string> names_of(const NameList& list) {
  std::vector<std::string> names;
  for (const std::string_view name : list) {
    names.emplace_back(name);
  }
  return names;
}

std::vector<std::string> common(const Names& left, const Names& right) {
  std::string bytes(left.list().packed().size(), '\0');
  const NameList list = common_names(left.list(), right.list(), bytes.data());
  EXPECT_TRUE(list.is_sound());
  return names_of(list);
}

TEST(NameList, has_each_name_once_in_byte_order) {
  const Names names({"b", "a", "é", "B", "b", "ab", "z"});
  EXPECT_EQ(names_of(names.list()), (std::vector<std::string>{"B", "a", "ab", "b", "z", "é"}));
  EXPECT_EQ(names.list().count(), 6);
  EXPECT_TRUE(names.list().is_sound());
  EXPECT_EQ(names.list().packed(), Names({"z", "é", "B", "ab", "a", "b"}).list().packed());
  EXPECT_EQ(Names({"ab", "c"}).list().packed(), std::string_view("\2ab\1c"));
}

TEST(NameList, can_be_empty) {
  const Names none;
  EXPECT_TRUE(none.list().empty());
  EXPECT_TRUE(none.list().is_sound());
  EXPECT_EQ(none.list().count(), 0);
  EXPECT_FALSE(none.list().contains(""));
  EXPECT_TRUE(NameList().is_sound());
}

TEST(NameList, takes_names_of_every_length) {
  const std::vector<std::string> longest = {std::string(255, 'x'), std::string(255, 'y'), "z"};
  const Names names(longest);
  EXPECT_EQ(names_of(names.list()), longest);
  EXPECT_TRUE(names.list().is_sound());
  EXPECT_LE(names.list().packed().size(), packed_room(3));
}

TEST(NameList, contains_whole_names_only) {
  const Names names({"db-1", "db-2"});
  for (const char* name : {"db-1", "db-2"}) {
    EXPECT_TRUE(names.list().contains(name)) << name;
  }
  for (const char* name : {"", "db", "db-", "db-3", "db-11", "DB-1", "\4db-1"}) {
    EXPECT_FALSE(names.list().contains(name)) << name;
  }
}

TEST(NameList, is_not_sound_when_its_bytes_are_broken) {
  using std::string_view_literals::operator""sv;
  for (const std::string_view broken : {"\0"sv, "\1"sv, "\2a"sv, "\1a\1"sv, "\1a\0"sv, "\1b\1a"sv,
                                        "\1a\1a"sv, "\377a"sv, "\1a\2b"sv, "\0\1a"sv}) {
    EXPECT_FALSE(NameList(broken).is_sound()) << testing::PrintToString(broken);
  }
  const std::string sound(Names({"db-1", "db-2", "db-3"}).list().packed());
  for (size_t size = 1; size < sound.size(); ++size) {
    const bool whole = size % 5 == 0;
    EXPECT_EQ(NameList(std::string_view(sound).substr(0, size)).is_sound(), whole) << size;
  }
}

TEST(CommonNames, are_those_that_both_have) {
  using List = std::vector<std::string>;
  const Names ab({"a", "b"});
  const Names bc({"b", "c"});
  EXPECT_EQ(common(ab, bc), List{"b"});
  EXPECT_EQ(common(bc, ab), List{"b"});
  EXPECT_EQ(common(ab, ab), (List{"a", "b"}));
  EXPECT_EQ(common(ab, Names({"c"})), List{});
  EXPECT_EQ(common(ab, Names()), List{});
  EXPECT_EQ(common(Names(), ab), List{});
  EXPECT_EQ(common(Names({"ab"}), Names({"a", "b"})), List{});
}

}  // namespace
}  // namespace fence::test
