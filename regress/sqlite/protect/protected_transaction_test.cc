// How long an assertion holds: savepoints, swallowed refusals, and what was remembered of a schema
// that was rolled back.
#include "regress/sqlite/protected_scene.h"

namespace fence::test {
namespace {

const std::string write_mine = "UPDATE t SET state = 'b' WHERE id = 2;";
const std::string write_theirs = "UPDATE t SET state = 'b' WHERE id = 1;";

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
  void expect_shut(const std::string& calls) {
    SCOPED_TRACE(calls);
    EXPECT_OK(db, calls);
    EXPECT_REFUSED(db, write_mine, "ZF005", auth);
    if (!db.autocommit()) {
      EXPECT_OK(db, "ROLLBACK");
    }
  }

  Database db{path, Setup::loaded};
};

TEST_F(ProtectedTransaction, X_savepoint_6_an_outermost_one_is_a_transaction) {
  expect_open("SAVEPOINT a;" + assert_mine);
  expect_shut("SAVEPOINT a;" + assert_mine + "ROLLBACK TO a;");
  expect_shut("SAVEPOINT a;" + assert_mine + "RELEASE a;");
}

TEST_F(ProtectedTransaction, X_savepoint_7_a_statement_that_fails_takes_none_with_it) {
  ASSERT_OK(db, "BEGIN;" + assert_mine);
  EXPECT_REFUSED(db, write_theirs, "ZF005", auth);
  EXPECT_EQ(db.exec("INSERT INTO t(owner, tag) VALUES ('mine', 'q'), ('mine', 'q')").rc,
            SQLITE_CONSTRAINT_UNIQUE);
  EXPECT_OK(db, write_mine + "ROLLBACK");
}

TEST_F(ProtectedTransaction, X_a_swallowed_refusal_of_a_row_costs_its_statement_alone) {
  ASSERT_OK(db, "BEGIN;" + assert_mine + write_mine);
  EXPECT_REFUSED(db, write_theirs, "ZF005", auth);
  EXPECT_REFUSED(db, "INSERT INTO t(owner) VALUES (NULL)", "ZF010", plain_error);
  EXPECT_OK(db, "COMMIT");
  EXPECT_EQ(rows()[0], "1|theirs|a|x");
  EXPECT_EQ(rows()[1], "2|mine|b|y");
}

// ---- the schema within a transaction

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

TEST_F(ProtectedTransaction, X_protected_and_written_within_one_transaction) {
  ASSERT_OK(db,
            "BEGIN; CREATE TABLE u(owner TEXT); INSERT INTO u VALUES ('theirs'), ('mine');"
            "SELECT fence_protect('u', 'n', '[\"owner\"]')");
  EXPECT_REFUSED(db, "DELETE FROM u", "ZF005", auth);
  ASSERT_OK(db, assert_mine + "DELETE FROM u WHERE owner = 'mine'");
  EXPECT_REFUSED(db, "DELETE FROM u", "ZF005", auth);
  ASSERT_OK(db, "ROLLBACK");
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_protected"), "1");
}

}  // namespace
}  // namespace fence::test
