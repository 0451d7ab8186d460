// What becomes of a protection when the table changes, in this connection or another one, and in
// transactions that are rolled back.
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

using ProtectedSchema = ProtectedTable;

const char list[] = "SELECT relation, namespace, key_columns, key FROM fence_protected";

TEST_F(ProtectedSchema, protect_in_a_transaction_is_undone_with_it) {
  ASSERT_OK(db, "CREATE TABLE t(k, u UNIQUE)");
  const std::vector<std::string> before = db.rows("SELECT name FROM sqlite_schema");
  for (const std::string undo : {"ROLLBACK", "ROLLBACK TO s; COMMIT"}) {
    ASSERT_OK(db, "BEGIN; SAVEPOINT s;" + protect_by("t", "[\"k\"]"));
    EXPECT_REFUSED(db, "INSERT INTO t VALUES ('mine', 1)", "ZF005", auth);
    ASSERT_OK(db, assert_key("mine") + "; INSERT INTO t VALUES ('mine', 1);" + undo);
    EXPECT_EQ(db.rows("SELECT name FROM sqlite_schema"), before);
    EXPECT_EQ(db.rows(list), std::vector<std::string>{"job|n|[\"id\"]|NULL"});
    ASSERT_OK(db, "BEGIN; INSERT INTO t VALUES ('any', 1); DELETE FROM t; COMMIT");
    EXPECT_REFUSED(db, set("mine", 9), "ZF005", auth);
  }
  ASSERT_OK(db, "BEGIN;" + protect_by("t", "[\"k\"]") + "; COMMIT");
  EXPECT_REFUSED(db, "INSERT INTO t VALUES ('mine', 1)", "ZF005", auth);
}

TEST_F(ProtectedSchema, create_protect_and_write_in_one_transaction) {
  ASSERT_OK(db, "BEGIN; CREATE TABLE t(k);" + assert_key("mine") + ";" +
                    protect_by("t", "[\"k\"]") + "; INSERT INTO t VALUES ('mine')");
  EXPECT_REFUSED(db, "INSERT INTO t VALUES ('lost')", "ZF005", auth);
  ASSERT_OK(db, "DROP TABLE t;" + unprotect("t") + "; COMMIT");
  EXPECT_EQ(db.rows(list), std::vector<std::string>{"job|n|[\"id\"]|NULL"});
}

// The other connection has asserted, and its statement was prepared before.
TEST_F(ProtectedSchema, protect_and_unprotect_reach_other_connections_at_once) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL;" + unprotect("job"));
  Database other(path);
  Statement update(other, set("also", 9));
  const auto run = [&] {
    const int rc = update.step();
    sqlite3_reset(update.get());
    return rc;
  };
  EXPECT_EQ(run(), SQLITE_DONE);
  ASSERT_OK(other, "BEGIN;" + assert_key("mine"));
  ASSERT_OK(db, protect_by("job", "[\"id\"]"));
  EXPECT_EQ(run(), SQLITE_BUSY) << "its snapshot is from before";
  EXPECT_EQ(sqlite3_extended_errcode(other.get()), SQLITE_BUSY_SNAPSHOT);
  ASSERT_OK(other, "ROLLBACK");
  EXPECT_EQ(run(), auth);
  ASSERT_OK(other, "BEGIN;" + assert_key("mine") + ";" + set("mine", 1) + "; COMMIT");
  ASSERT_OK(db, unprotect("job"));
  EXPECT_EQ(run(), SQLITE_DONE);
  ASSERT_OK(db, protect("job", "'[]', 'mine'"));
  EXPECT_EQ(run(), auth);
  ASSERT_OK(other, "BEGIN;" + assert_key("mine"));
  EXPECT_EQ(run(), SQLITE_DONE) << "now the whole table is of one key";
  ASSERT_OK(other, "COMMIT");
}

// Moved to another namespace by another connection, the old assertion counts no more.
TEST_F(ProtectedSchema, protect_again_by_another_connection_counts_from_the_next_transaction) {
  Database other(path);
  ASSERT_OK(other, "BEGIN;" + assert_key("mine") + ";" + set("mine", 1) + "; COMMIT");
  ASSERT_OK(db, "SELECT fence_protect('job', 'elsewhere', '[\"id\"]')");
  ASSERT_OK(other, "BEGIN;" + assert_key("mine"));
  const Result result = other.exec(set("mine", 2));
  EXPECT_TRUE(refused(result, "ZF005", auth, "ZF005"));
  EXPECT_EQ(detail(result, "namespace"), "elsewhere");
  ASSERT_OK(other, "COMMIT");
}

// SQLite's way to change a table is to make another one. It has no triggers then.
TEST_F(ProtectedSchema, table_that_was_made_anew_is_noticed_and_protected_again) {
  ASSERT_OK(db,
            "BEGIN; CREATE TABLE job_new(id TEXT PRIMARY KEY, v INTEGER, more); INSERT INTO "
            "job_new SELECT id, v, 0 FROM job;"
            "DROP TABLE job; ALTER TABLE job_new RENAME TO job; COMMIT");
  for (const std::string& sql :
       {assert_key("mine"), assert_keys("[\"mine\"]"), assert_keys("[]")}) {
    ASSERT_OK(db, "BEGIN");
    const Result result = db.exec(sql);
    EXPECT_TRUE(refused(result, "ZF020", auth, "ZF020"));
    EXPECT_NE(result.message.find("table \"job\" has changed since it was protected (its trigger "
                                  "fence_p_job_insert is missing)"),
              std::string::npos)
        << result.message;
    EXPECT_DOOMED(db, "COMMIT", "ZF020");
  }
  ASSERT_OK(db, "SELECT oplog_metadata_upsert('other', 'k', 1, " + quoted(w1) + ")");
  EXPECT_OK(db, "BEGIN; SELECT fence_assert('other', 'k', 1, " + quoted(w1) + "); COMMIT")
      << "another namespace has nothing to do with it";
  ASSERT_OK(db, protect_by("job", "[\"id\"]"));
  EXPECT_REFUSED(db, set("mine", 9), "ZF005", auth);
  EXPECT_OK(db, "BEGIN;" + assert_key("mine") + ";" + set("mine", 1) + "; COMMIT");
}

TEST_F(ProtectedSchema, S67_index_that_came_later_and_the_triggers_do_not_know_is_noticed) {
  const struct {
    const char* index;
    const char* why;  // nullptr: harmless
  } later[] = {{"CREATE UNIQUE INDEX later ON job(v)",
                "its trigger fence_p_job_replace is modified or out of date"},
               {"CREATE UNIQUE INDEX later ON job(v) WHERE v > 0",
                "its partial unique index \"later\" lets REPLACE delete rows unchecked"},
               {"CREATE UNIQUE INDEX later ON job(abs(v))",
                "its unique expression index \"later\" lets REPLACE delete rows unchecked"},
               {"CREATE UNIQUE INDEX later ON job(v, id)", nullptr},
               {"CREATE UNIQUE INDEX later ON job(id, v) WHERE v > 0", nullptr},
               {"CREATE INDEX later ON job(v) WHERE v > 0", nullptr},
               {"CREATE INDEX later ON job(v)", nullptr}};
  ASSERT_OK(db, "BEGIN;" + assert_key("also") + "; UPDATE job SET v = 1 WHERE id = 'also';" +
                    assert_key("mine") + "; UPDATE job SET v = 2 WHERE id = 'mine'; COMMIT");
  for (const auto& one : later) {
    SCOPED_TRACE(one.index);
    ASSERT_OK(db, one.index);
    ASSERT_OK(db, "BEGIN");
    const Result result = db.exec(assert_key("mine"));
    if (one.why == nullptr) {
      EXPECT_TRUE(succeeded(result));
    } else {
      EXPECT_TRUE(refused(result, "ZF020", auth, "ZF020"));
      EXPECT_NE(result.message.find(
                    std::string("table \"job\" has changed since it was protected (") + one.why),
                std::string::npos)
          << result.message;
    }
    ASSERT_OK(db, "ROLLBACK");
    if (result.message.find("lets REPLACE") != std::string::npos) {
      EXPECT_REFUSED(db, protect_by("job", "[\"id\"]"), "ZF012", plain_error);
    }
    ASSERT_OK(db, "DROP INDEX later; BEGIN;" + assert_key("mine") + "; COMMIT");
  }
  ASSERT_OK(db, "CREATE UNIQUE INDEX later ON job(v);" + protect_by("job", "[\"id\"]") +
                    "; BEGIN;" + assert_key("mine"));
  EXPECT_REFUSED(db, "UPDATE OR REPLACE job SET v = 1 WHERE id = 'mine'", "ZF005", auth);
  EXPECT_OK(db, set("mine", 3) + "; COMMIT");
}

// Its triggers go with the table, and their names say the old name.
TEST_F(ProtectedSchema, renamed_table_keeps_its_triggers_and_is_protected_under_its_new_name) {
  ASSERT_OK(db, "ALTER TABLE job RENAME TO task");
  EXPECT_REFUSED(db, "UPDATE task SET v = 9", "ZF005", auth);
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_key("mine"), "ZF020", auth);
  ASSERT_OK(db, "ROLLBACK;" + protect_by("task", "[\"id\"]"));
  EXPECT_EQ(db.rows(list), std::vector<std::string>{"task|n|[\"id\"]|NULL"})
      << "in the place of the old name";
  EXPECT_EQ(db.value("SELECT count(*) FROM sqlite_schema WHERE name GLOB 'fence_p_job_*'"), "0");
  EXPECT_REFUSED(db, "UPDATE task SET v = 9", "ZF005", auth);
  EXPECT_OK(db,
            "BEGIN;" + assert_key("mine") + "; UPDATE task SET v = 1 WHERE id = 'mine'; COMMIT");
  ASSERT_OK(db, "ALTER TABLE task RENAME TO x; ALTER TABLE x RENAME TO TASK");
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_key("mine"), "ZF020", auth) << "also where only the case is another";
  ASSERT_OK(db, "ROLLBACK;" + protect_by("task", "[\"id\"]") + "; BEGIN;" + assert_key("mine") +
                    "; COMMIT");
}

TEST_F(ProtectedSchema, new_table_of_the_old_name_cannot_take_names_that_the_renamed_one_holds) {
  ASSERT_OK(db, "ALTER TABLE job RENAME TO old_job; CREATE TABLE job(id TEXT PRIMARY KEY, v)");
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_key("mine"), "ZF020", auth);
  EXPECT_DOOMED(db, "COMMIT", "ZF020");
  const Result result = db.exec(protect_by("job", "[\"id\"]"));
  EXPECT_TRUE(refused(result, "ZF012", plain_error, "ZF012"));
  EXPECT_NE(result.message.find("fence_p_job_insert already exists on table \"old_job\" (protect "
                                "that table again, or call"),
            std::string::npos)
      << result.message;
  ASSERT_OK(db, protect_by("old_job", "[\"id\"]"));
  EXPECT_OK(db, protect_by("job", "[\"id\"]"));
  EXPECT_REFUSED(db, "INSERT INTO job VALUES ('mine', 1)", "ZF005", auth);
  EXPECT_REFUSED(db, "UPDATE old_job SET v = 1", "ZF005", auth);
  EXPECT_EQ(db.value("SELECT group_concat(relation) FROM fence_protected"), "job,old_job");
  ASSERT_OK(db, "BEGIN;" + assert_key("mine") + "; INSERT INTO job VALUES ('mine', 1); COMMIT");
}

TEST_F(ProtectedSchema, renamed_key_column_is_noticed_and_named_anew) {
  ASSERT_OK(db, "ALTER TABLE job RENAME COLUMN id TO key");
  ASSERT_OK(db, "BEGIN");
  const Result result = db.exec(assert_key("mine"));
  EXPECT_NE(result.message.find(
                "table \"job\" has changed since it was protected (column id does not exist)"),
            std::string::npos)
      << result.message;
  EXPECT_DOOMED(db, "COMMIT", "ZF020");
  EXPECT_REFUSED(db, "DELETE FROM job", "ZF005", auth) << "the triggers know the new name";
  EXPECT_EQ(db.exec("ALTER TABLE job DROP COLUMN key").rc, SQLITE_ERROR);
  ASSERT_OK(db, protect_by("job", "[\"key\"]"));
  EXPECT_OK(db,
            "BEGIN;" + assert_key("mine") + "; UPDATE job SET v = 1 WHERE key = 'mine'; COMMIT");
}

TEST_F(ProtectedSchema, columns_come_and_go_without_a_word) {
  ASSERT_OK(db,
            "ALTER TABLE job ADD COLUMN more TEXT NOT NULL DEFAULT 'x'; ALTER TABLE job RENAME "
            "COLUMN v TO w");
  ASSERT_OK(db, "BEGIN;" + assert_key("mine") +
                    "; UPDATE job SET w = 1, more = 'y' WHERE id = 'mine'; COMMIT");
  ASSERT_OK(db, "ALTER TABLE job DROP COLUMN more");
  ASSERT_OK(db, "BEGIN;" + assert_key("mine") + "; UPDATE job SET w = 2 WHERE id = 'mine'; COMMIT");
  EXPECT_REFUSED(db, "UPDATE job SET w = 9", "ZF005", auth);
}

TEST_F(ProtectedSchema, dropped_table_is_unprotected_by_its_name) {
  ASSERT_OK(db, "DROP TABLE job");
  ASSERT_OK(db, "BEGIN");
  const Result result = db.exec(assert_key("mine"));
  EXPECT_NE(
      result.message.find(
          "table \"job\" has changed since it was protected (it does not exist in database main)"),
      std::string::npos)
      << result.message;
  EXPECT_DOOMED(db, "COMMIT", "ZF020");
  EXPECT_OK(db, "SELECT fence_unprotect('JOB')");
  EXPECT_EQ(db.rows(list), none);
  EXPECT_OK(db, "BEGIN;" + assert_key("mine") + "; COMMIT");
}

// A protection is its rows and its triggers: taken back by hand, no trigger is left alone.
TEST_F(ProtectedSchema, unprotect_takes_away_what_it_made_and_nothing_else) {
  ASSERT_OK(db,
            "CREATE TRIGGER mine AFTER UPDATE ON job BEGIN INSERT INTO note VALUES (NEW.id); END;"
            "CREATE INDEX by_v ON job(v)");
  const std::string names =
      "SELECT group_concat(name) FROM (SELECT name FROM sqlite_schema WHERE tbl_name = 'job' ORDER "
      "BY name)";
  ASSERT_OK(db, unprotect("job"));
  EXPECT_EQ(db.value(names), "by_v,job,mine,sqlite_autoindex_job_1");
  ASSERT_OK(db, protect_by("job", "[\"id\"]") + ";" + protect_by("job", "[\"id\"]") + "; BEGIN;" +
                    assert_key("mine") + ";" + set("mine", 1) + "; COMMIT");
  EXPECT_EQ(db.rows("SELECT text FROM note"), std::vector<std::string>{"mine"});
}

TEST_F(ProtectedSchema, two_hundred_tables_are_compared_again_only_when_the_schema_changes) {
  std::string tables;
  std::string protects;
  for (int i = 0; i < 200; ++i) {
    const std::string name = "t" + std::to_string(i);
    tables += "CREATE TABLE " + name + "(k TEXT, u UNIQUE);";
    protects += protect_by(name, "[\"k\"]") + ";";
  }
  ASSERT_OK(db, "PRAGMA synchronous = OFF; BEGIN;" + tables + "COMMIT");
  ASSERT_OK(db, "BEGIN;" + protects + "COMMIT");
  Database other(path);
  ASSERT_OK(other, "BEGIN IMMEDIATE;" + assert_key("mine"));
  for (int i = 0; i < 200; ++i) {
    ASSERT_OK(other, "INSERT INTO t" + std::to_string(i) + " VALUES ('mine', 1)");
  }
  EXPECT_REFUSED(other, "INSERT INTO t199 VALUES ('lost', 2)", "ZF005", auth);
  ASSERT_OK(other, "COMMIT");
  const auto steps_of_an_assertion = [&] {
    int steps = 0;
    const auto count = [](void* counter) {
      ++*static_cast<int*>(counter);
      return 0;
    };
    sqlite3_progress_handler(other.get(), 1, count, &steps);
    EXPECT_OK(other, "BEGIN;" + assert_key("mine") + "; COMMIT");
    sqlite3_progress_handler(other.get(), 0, nullptr, nullptr);
    return steps;
  };
  steps_of_an_assertion();
  const int unchanged = steps_of_an_assertion();
  ASSERT_OK(db, "CREATE TABLE one_more(k)");
  EXPECT_GT(steps_of_an_assertion(), 10 * unchanged);
}

}  // namespace
}  // namespace fence::test
