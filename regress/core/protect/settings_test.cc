// marks: quick
#include "core/protect/settings.h"

#include <gtest/gtest.h>

namespace fence {
namespace {

TEST(ProtectSettings, ADatabaseIsForTestsIfAWordBeginsWithTest) {
  for (const char* name : {"test", "test_app", "app_test", "app-tests.db", "TestApp", "app2test",
                           "my testing", "latest_test_1"}) {
    EXPECT_TRUE(is_named_for_tests(name)) << name;
  }
  for (const char* name : {"", "tes", "app", "latest", "contest_1", "app_tes", "détest", "étest"}) {
    EXPECT_FALSE(is_named_for_tests(name)) << name;
  }
}

TEST(ProtectSettings, AnyoneInsertsOnlyRowsWithAValidKey) {
  UnassertedWrite write;
  EXPECT_EQ(judge_unasserted(write, Inserts::anyone, ProtectMode::refuse), Outcome::refused);
  write.is_insert = true;
  EXPECT_EQ(judge_unasserted(write, Inserts::owner, ProtectMode::refuse), Outcome::refused);
  EXPECT_EQ(judge_unasserted(write, Inserts::anyone, ProtectMode::warn), Outcome::allowed);
  write.has_valid_key = false;
  EXPECT_EQ(judge_unasserted(write, Inserts::anyone, ProtectMode::refuse), Outcome::refused);
  EXPECT_EQ(judge_unasserted(write, Inserts::anyone, ProtectMode::warn), Outcome::reported);
  write.overridden = true;
  EXPECT_EQ(judge_unasserted(write, Inserts::owner, ProtectMode::warn), Outcome::allowed);
}

}  // namespace
}  // namespace fence
