// What was remembered of a schema that was rolled back.
#include "regress/sqlite/protected_scene.h"

namespace fence::test {
namespace {

const std::string write_mine = "UPDATE t SET state = 'b' WHERE id = 2;";

class ProtectedTransaction : public ProtectedScene {
 protected:
  void SetUp() override {
    ProtectedScene::SetUp();
    make_usual();
  }
  void expect_open(const std::string& calls) {
    SCOPED_TRACE(calls);
    EXPECT_OK(db, calls + write_mine + "ROLLBACK");
  }

  Database db{path, Setup::loaded};
};

TEST_F(ProtectedTransaction, X_what_was_seen_in_a_schema_that_is_rolled_back_is_forgotten) {
  const struct {
    std::string begin;
    std::string end;
  } ways[] = {{"BEGIN;", "ROLLBACK"}, {"BEGIN; SAVEPOINT a;", "ROLLBACK TO a; COMMIT"}};
  for (const auto& way : ways) {
    SCOPED_TRACE(way.end);
    {
      Database vandal(path, Setup::plain);
      ASSERT_OK(vandal, "DROP TRIGGER fence_p_t_update");
    }
    // Whole again for a moment, and remembered so.
    ASSERT_OK(db, way.begin + "SELECT fence_protect('t', 'n', '[\"owner\"]');" + assert_mine +
                      write_mine + way.end);
    EXPECT_OK(db, "BEGIN");
    EXPECT_REFUSED(db, assert_mine, "ZF020", auth);
    EXPECT_DOOMED(db, "COMMIT", "ZF020");
    ASSERT_OK(db, "SELECT fence_protect('t', 'n', '[\"owner\"]')");
    expect_open("BEGIN;" + assert_mine);
  }
}

// The other way round: broken for a moment, and not remembered so.
TEST_F(ProtectedTransaction, X_what_was_broken_in_a_schema_that_is_rolled_back_is_forgotten) {
  ASSERT_OK(db, "BEGIN; SAVEPOINT a; DROP TRIGGER fence_p_t_delete");
  EXPECT_REFUSED(db, assert_mine, "ZF020", auth);
  ASSERT_OK(db, "ROLLBACK");
  expect_open("BEGIN;" + assert_mine);
}

// The numbers of schemas that were rolled back are given again.
TEST_F(ProtectedTransaction, X_a_schema_of_the_same_number_is_another_one) {
  ASSERT_OK(db, "BEGIN; CREATE TABLE note(x);" + assert_mine + write_mine + "ROLLBACK");
  {
    Database vandal(path, Setup::plain);
    ASSERT_OK(vandal, "DROP TRIGGER fence_p_t_update");
  }
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_mine, "ZF020", auth);
  EXPECT_DOOMED(db, "COMMIT", "ZF020");
}

}  // namespace
}  // namespace fence::test
