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
  void expect_alarmed(Database& any) {
    ASSERT_OK(any, "BEGIN");
    EXPECT_REFUSED(any, assert_mine, "ZF020", auth);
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
  for (const char* part :
       {"TRIGGER fence_p_t_insert", "TRIGGER fence_p_t_number", "TRIGGER fence_p_t_replace",
        "TRIGGER fence_p_t_update", "TRIGGER fence_p_t_move", "TRIGGER fence_p_t_displace",
        "TRIGGER fence_p_t_delete", "INDEX fence_p_t_noblob"}) {
    for (const test::Setup setup : {test::Setup::plain, test::Setup::loaded}) {
      SCOPED_TRACE(part);
      expect_whole(db);
      Database vandal(path, setup);
      ASSERT_OK(vandal, std::string("DROP ") + part);
      expect_alarmed(db);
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
  ASSERT_OK(db, "DROP TRIGGER fence_p_t_delete; BEGIN;" + append("mine", 1, w1, 1, "x"));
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

TEST_F(ProtectedSchemaAttack, X_a_renamed_table_keeps_its_triggers_and_is_noticed) {
  ASSERT_OK(db, "ALTER TABLE t RENAME TO u");
  EXPECT_REFUSED(db, "DELETE FROM u", "ZF005", auth);
  expect_alarmed(db);
  ASSERT_OK(db, "CREATE TABLE t(owner TEXT)");
  expect_alarmed(db);
  EXPECT_REFUSED(db, protect, "ZF012", plain_error) << "its names are taken";
  ASSERT_OK(db, "DROP TABLE t; SELECT fence_protect('u', 'n', '[\"owner\"]')");
  EXPECT_OK(db, "BEGIN;" + assert_mine + "UPDATE u SET state = 'z' WHERE id = 2; ROLLBACK");
  EXPECT_REFUSED(db, "DELETE FROM u", "ZF005", auth);
}

TEST_F(ProtectedSchemaAttack, X_renamed_and_dropped_columns_are_noticed) {
  ASSERT_OK(db, "ALTER TABLE t RENAME COLUMN owner TO holder");
  expect_alarmed(db);
  EXPECT_REFUSED(db, "DELETE FROM t", "ZF005", auth) << "the triggers know the new name";
  ASSERT_OK(db, "SELECT fence_protect('t', 'n', '[\"holder\"]')");
  expect_whole(db);
  EXPECT_EQ(db.exec("ALTER TABLE t DROP COLUMN holder").rc & 0xff, SQLITE_ERROR);
  ASSERT_OK(db, "ALTER TABLE t ADD COLUMN note DEFAULT 'n'");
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

TEST_F(ProtectedSchemaAttack, S67_a_unique_index_made_later_is_noticed) {
  ASSERT_OK(db, "UPDATE t SET state = NULL WHERE 0; CREATE UNIQUE INDEX late ON t(state, id)");
  expect_alarmed(db);
  ASSERT_OK(db, protect);
  expect_whole(db);
  for (const char* index : {"late2 ON t(state) WHERE state > 'b'", "late3 ON t(id + 1)"}) {
    ASSERT_OK(db, std::string("CREATE UNIQUE INDEX ") + index);
    expect_alarmed(db);
    EXPECT_REFUSED(db, protect, "ZF012", plain_error);
    ASSERT_OK(db, "DROP INDEX IF EXISTS late2; DROP INDEX IF EXISTS late3");
    expect_whole(db);
  }
  // One that holds the key, and one that is not unique, change nothing.
  ASSERT_OK(db,
            "CREATE UNIQUE INDEX harmless ON t(owner, id) WHERE id > 0;"
            "CREATE INDEX usual ON t(state) WHERE state > 'b'");
  expect_whole(db);
}

TEST_F(ProtectedSchemaAttack,
       X_a_table_that_is_dropped_is_noticed_until_its_protection_is_taken_back) {
  ASSERT_OK(db, "DROP TABLE t");
  expect_alarmed(db);
  ASSERT_OK(db, "SELECT fence_unprotect('t')");
  EXPECT_OK(db, "BEGIN;" + assert_mine + "COMMIT");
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
