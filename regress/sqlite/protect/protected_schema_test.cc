// DDL on a protected table: what it opens, and that the next assertion notices.
#include "regress/sqlite/protected_scene.h"

namespace fence::test {
namespace {

class ProtectedSchemaAttack : public ProtectedScene {
 protected:
  void SetUp() override {
    ProtectedScene::SetUp();
    make_usual();
  }
  void expect_alarmed(Database& any, const std::string& words = "") {
    ASSERT_OK(any, "BEGIN");
    const Result result = any.exec(assert_mine);
    EXPECT_TRUE(refused(result, "ZF020", auth, "ZF020"));
    EXPECT_NE(result.message.find(words), std::string::npos) << result.message;
    EXPECT_DOOMED(any, "COMMIT", "ZF020");
  }
  void expect_whole(Database& any) {
    EXPECT_OK(any, "BEGIN;" + assert_mine + "UPDATE t SET state = 'z' WHERE id = 2; ROLLBACK");
    EXPECT_REFUSED(any, "DELETE FROM t", "ZF005", auth);
  }

  Database db{path, test::Setup::loaded};
  const std::string protect = "SELECT fence_protect('t', 'n', '[\"owner\"]')";
};

TEST_F(ProtectedSchemaAttack, S66_each_trigger_that_is_dropped_is_noticed_and_made_again) {
  for (const std::string part :
       {"TRIGGER fence_p_t_insert", "TRIGGER fence_p_t_number", "TRIGGER fence_p_t_replace",
        "TRIGGER fence_p_t_update", "TRIGGER fence_p_t_move", "TRIGGER fence_p_t_displace",
        "TRIGGER fence_p_t_delete", "INDEX fence_p_t_noblob"}) {
    for (const test::Setup setup : {test::Setup::plain, test::Setup::loaded}) {
      SCOPED_TRACE(part);
      expect_whole(db);
      Database vandal(path, setup);
      ASSERT_OK(vandal, "DROP " + part);
      expect_alarmed(db, part[0] == 'T' ? "its trigger " + part.substr(8) + " is missing" : "");
      if (setup == test::Setup::loaded) {
        expect_alarmed(vandal);
      }
      ASSERT_OK(db, protect);
    }
  }
  expect_whole(db);
}

// By a row that is checked, too, where the key was asserted by an append.
TEST_F(ProtectedSchemaAttack, S66_a_dropped_trigger_is_noticed_by_the_next_row_that_is_checked) {
  ASSERT_OK(db, "BEGIN;" + append("mine", 1, w1, 1, "x") + "; DROP TRIGGER fence_p_t_delete");
  EXPECT_REFUSED(db, "UPDATE t SET state = 'b' WHERE id = 2", "ZF020", auth);
  EXPECT_DOOMED(db, "COMMIT", "ZF020");
}

TEST_F(ProtectedSchemaAttack, S66_a_trigger_replaced_by_another_of_its_name_is_noticed) {
  ASSERT_OK(db,
            "DROP TRIGGER fence_p_t_delete;"
            "CREATE TRIGGER fence_p_t_delete BEFORE DELETE ON t BEGIN SELECT 1; END");
  expect_alarmed(db);
  ASSERT_OK(db, protect);
  expect_whole(db);
}

// The twelve steps of SQLite's documentation, which leave the triggers behind.
TEST_F(ProtectedSchemaAttack, X_a_rebuilt_table_is_noticed_until_it_is_protected_again) {
  const std::string rebuild =
      "PRAGMA foreign_keys = 0; BEGIN; CREATE TABLE t_new(id INTEGER PRIMARY KEY, owner TEXT,"
      " state TEXT NOT NULL, tag TEXT UNIQUE); INSERT INTO t_new SELECT * FROM t; DROP TABLE t;"
      "ALTER TABLE t_new RENAME TO t; PRAGMA foreign_key_check; COMMIT";
  ASSERT_OK(Database(path, test::Setup::plain), rebuild);
  expect_alarmed(db);
  ASSERT_OK(db, protect);
  expect_whole(db);
}

TEST_F(ProtectedSchemaAttack, X_a_migration_that_ends_with_fence_protect_leaves_no_gap) {
  ASSERT_OK(db,
            "BEGIN; CREATE TABLE t_new(id INTEGER PRIMARY KEY, owner TEXT, state TEXT, tag TEXT"
            " UNIQUE, note); INSERT INTO t_new SELECT *, 1 FROM t; DROP TABLE t;"
            "ALTER TABLE t_new RENAME TO t;" +
                protect + "; COMMIT");
  expect_whole(db);
}

// A column that takes the rowid's name away from the triggers.
TEST_F(ProtectedSchemaAttack, X_a_new_column_with_a_name_of_the_rowid_is_noticed) {
  const Result added = db.exec("ALTER TABLE t ADD COLUMN rowid INTEGER");
  if (added.message == "cannot add rowid alias: rowid") {
    expect_whole(db);
    GTEST_SKIP() << "this SQLite refuses it by itself";
  }
  ASSERT_TRUE(added.ok()) << added.message;
  expect_alarmed(db);
  ASSERT_OK(db, protect);
  expect_whole(db);
  expect_guarded(db, "UPDATE OR REPLACE t SET id = 1 WHERE id = 2");
}

// Tables of other namespaces go on.
TEST_F(ProtectedSchemaAttack, X_what_is_broken_shuts_its_own_namespace_alone) {
  Database other(path);
  ASSERT_OK(other, "SELECT oplog_metadata_upsert('m', 'mine', 1, '" + std::string(w1) +
                       "');"
                       "CREATE TABLE u(owner TEXT); SELECT fence_protect('u', 'm', '[\"owner\"]');"
                       "DROP TRIGGER fence_p_t_delete");
  expect_alarmed(db);
  EXPECT_OK(db, "BEGIN; SELECT fence_assert('m', 'mine', 1, '" + std::string(w1) +
                    "'); INSERT INTO u VALUES ('mine'); COMMIT");
}

}  // namespace
}  // namespace fence::test
