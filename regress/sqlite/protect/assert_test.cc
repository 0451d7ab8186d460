// How long an assertion holds, and what it does not take: it is the transaction's, and goes with
// its savepoint.
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

using Assertion = ProtectedTable;

TEST_F(Assertion, holds_to_the_end_of_its_transaction_and_no_longer) {
  for (const char* begin : {"BEGIN", "BEGIN IMMEDIATE", "BEGIN EXCLUSIVE", "SAVEPOINT s"}) {
    for (const char* end : {"COMMIT", "END", "ROLLBACK"}) {
      SCOPED_TRACE(std::string(begin) + " " + end);
      ASSERT_OK(db, std::string(begin) + ";" + assert_key("mine") + ";" + set("mine", 1));
      ASSERT_OK(db, end);
      EXPECT_REFUSED(db, set("mine", 2), "ZF005", auth);
      ASSERT_OK(db, "BEGIN");
      EXPECT_REFUSED(db, set("mine", 2), "ZF005", auth);
      ASSERT_OK(db, "COMMIT");
    }
  }
  EXPECT_EQ(stored(), (std::vector<std::string>{"also|0", "lost|0", "mine|1"}));
}

TEST_F(Assertion, alone_in_autocommit_or_in_a_writing_statement_is_ZF012) {
  for (const std::string& sql :
       {assert_key("mine"), assert_keys("[\"mine\"]"), assert_keys("[]"),
        "UPDATE job SET v = 9 WHERE id = 'mine' AND (" + assert_key("mine") + ") IS NULL",
        "WITH a AS MATERIALIZED (" + assert_key("mine") + ") UPDATE job SET v = 9 FROM a",
        "INSERT INTO job SELECT 'also', (" + assert_key("also") + ") IS NULL",
        "INSERT INTO note " + assert_key("mine"),
        "DELETE FROM job WHERE (" + assert_key("mine") + ") IS NULL"}) {
    EXPECT_REFUSED(db, sql, "ZF012", plain_error);
  }
  EXPECT_REFUSED(db, assert_key("lost"), "ZF012", plain_error) << "and nobody is told more";
  EXPECT_EQ(stored(), untouched);
  EXPECT_OK(db, "BEGIN; UPDATE job SET v = 1 WHERE id = 'mine' AND (" + assert_key("mine") +
                    ") IS NULL; COMMIT");
  EXPECT_EQ(db.value("SELECT v FROM job WHERE id = 'mine'"), "1") << "inside BEGIN it may";
}

TEST_F(Assertion, is_not_made_from_a_trigger_or_a_view) {
  ASSERT_OK(db, "CREATE TRIGGER asserts BEFORE INSERT ON note BEGIN " + assert_key("mine") +
                    "; UPDATE job SET v = 9 WHERE id = 'mine'; END;"
                    "CREATE VIEW asserting AS " +
                    assert_key("mine") + " AS a");
  ASSERT_OK(db, "BEGIN");
  EXPECT_FALSE(db.exec("INSERT INTO note VALUES ('x')").ok());
  EXPECT_FALSE(db.exec("SELECT * FROM asserting").ok());
  EXPECT_REFUSED(db, set("mine", 9), "ZF005", auth);
  ASSERT_OK(db, "ROLLBACK");
}

TEST_F(Assertion, missing_fails_the_statement_and_nothing_else) {
  ASSERT_OK(db, "BEGIN; INSERT INTO note VALUES ('one');" + assert_key("mine"));
  EXPECT_REFUSED(db, "UPDATE job SET v = 9", "ZF005", auth);
  EXPECT_REFUSED(db, "INSERT OR IGNORE INTO job(id) VALUES ('new')", "ZF005", auth);
  EXPECT_REFUSED(db, "INSERT OR FAIL INTO job(id) VALUES ('mine2'), ('new')", "ZF005", auth);
  EXPECT_REFUSED(db, "UPDATE OR IGNORE job SET v = 9", "ZF005", auth);
  EXPECT_REFUSED(db, "UPDATE OR ROLLBACK job SET v = 9", "ZF005", auth);
  EXPECT_FALSE(db.autocommit());
  EXPECT_OK(db, set("mine", 1) + "; COMMIT");
  EXPECT_EQ(stored(), (std::vector<std::string>{"also|0", "lost|0", "mine|1"}));
  EXPECT_EQ(stored("SELECT * FROM note"), std::vector<std::string>{"one"});
}

TEST_F(Assertion, outlives_statements_that_fail) {
  ASSERT_OK(db, "BEGIN");
  EXPECT_FALSE(db.exec("SELECT (" + assert_key("mine") + "), abs(-9223372036854775808)").ok());
  EXPECT_OK(db, set("mine", 1)) << "made in a statement that failed afterwards";
  EXPECT_FALSE(db.exec("INSERT INTO job(id) VALUES ('mine')").ok()) << "a constraint";
  EXPECT_FALSE(db.exec("INSERT INTO job(id) SELECT 'x' WHERE (" + assert_key("also") +
                       ") IS NULL UNION ALL SELECT NULL")
                   .ok());
  EXPECT_REFUSED(db, set("also", 2), "ZF005", auth) << "what a writing statement made goes with it";
  EXPECT_OK(db, set("mine", 2) + "; COMMIT");
  EXPECT_EQ(stored(), (std::vector<std::string>{"also|0", "lost|0", "mine|2"}));
}

TEST_F(Assertion, made_before_a_savepoint_outlives_it_at_any_depth) {
  ASSERT_OK(db, "SAVEPOINT outermost;" + assert_key("mine"));
  for (int depth = 1; depth <= 50; ++depth) {
    ASSERT_OK(db, "SAVEPOINT s" + std::to_string(depth));
    EXPECT_OK(db, set("mine", depth));
  }
  ASSERT_OK(db, "ROLLBACK TO s25;" + set("mine", 25) + "; ROLLBACK TO s1");
  EXPECT_OK(db, set("mine", 1));
  ASSERT_OK(db, "ROLLBACK TO outermost");
  EXPECT_REFUSED(db, set("mine", 9), "ZF005", auth) << "it was made inside this one";
  ASSERT_OK(db, assert_key("mine") + ";" + set("mine", 7) + "; RELEASE outermost");
  EXPECT_TRUE(db.autocommit());
  EXPECT_REFUSED(db, set("mine", 9), "ZF005", auth);
  EXPECT_EQ(stored(), (std::vector<std::string>{"also|0", "lost|0", "mine|7"}));
}

// PRAGMA temp_store drops every TEMP table, and the application can drop this one: with the table
// go the assertions, never the check.
TEST_F(Assertion, does_not_outlive_the_table_that_hears_of_savepoints) {
  for (const char* store : {"MEMORY", "FILE", "DEFAULT"}) {
    ASSERT_OK(db, std::string("PRAGMA temp_store = ") + store);
    ASSERT_OK(db, "BEGIN;" + assert_key("mine") + ";" + set("mine", 1) + "; COMMIT");
    ASSERT_OK(db, "DROP TABLE temp.fence_transaction");
    EXPECT_REFUSED(db, set("mine", 2), "ZF005", auth);
    ASSERT_OK(db, "BEGIN;" + assert_key("mine") + ";" + set("mine", 1));
    ASSERT_OK(db, "SAVEPOINT s;" + assert_key("also") + "; DROP TABLE temp.fence_transaction");
    EXPECT_REFUSED(db, set("mine", 2), "ZF005", auth);
    EXPECT_REFUSED(db, set("also", 2), "ZF005", auth);
    ASSERT_OK(db, assert_key("mine") + ";" + set("mine", 2) + "; ROLLBACK TO s");
    EXPECT_REFUSED(db, set("mine", 3), "ZF005", auth);
    ASSERT_OK(db, "ROLLBACK");
  }
  EXPECT_EQ(stored(), (std::vector<std::string>{"also|0", "lost|0", "mine|1"}));
}

TEST_F(Assertion, is_seen_in_the_evidence_where_it_was_refused) {
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_key("lost"), "ZF001", auth);
  ASSERT_OK(db, "ROLLBACK");
  EXPECT_EQ(
      db.value("SELECT code, namespace, key, asserted_epoch, stored_epoch FROM fence_refusals"),
      "ZF001|n|lost|1|2");
  const std::string counted = "SELECT count FROM fence_stat WHERE code = 'ZF005'";
  const int before = std::stoi(db.value(counted));
  EXPECT_REFUSED(db, "UPDATE job SET v = 9", "ZF005", auth);
  EXPECT_EQ(db.value(counted), std::to_string(before + 1));
  EXPECT_EQ(db.value("SELECT group_concat(code) FROM fence_refusals"), "ZF001,ZF005");
}

// A prepared statement runs again and again, before and behind what changes around it.
TEST_F(Assertion, is_looked_for_anew_by_each_run_of_a_prepared_statement) {
  Statement update(db, "UPDATE job SET v = v + 1 WHERE id = 'mine'");
  Statement asserting(db, assert_key("mine"));
  const auto run = [](Statement& statement) {
    const int rc = statement.step();
    sqlite3_reset(statement.get());
    return rc;
  };
  EXPECT_EQ(run(update), auth);
  ASSERT_OK(db, "BEGIN");
  EXPECT_EQ(run(update), auth);
  EXPECT_EQ(run(asserting), SQLITE_ROW);
  EXPECT_EQ(run(update), SQLITE_DONE);
  ASSERT_OK(db, "CREATE TABLE other(x)");
  EXPECT_EQ(run(update), SQLITE_DONE) << "the schema has changed";
  ASSERT_OK(db, "COMMIT");
  EXPECT_EQ(run(update), auth);
  ASSERT_OK(db, "DROP TABLE other");
  EXPECT_EQ(run(update), auth);
  EXPECT_EQ(run(asserting), plain_error);
  EXPECT_EQ(db.value("SELECT v FROM job WHERE id = 'mine'"), "2");
}

// What people with this problem complain about, where the state of the work stands in a table of
// their own. W1 is the process that was paused or replaced, W2 its successor. (Pain 12 is
// PostgreSQL's isolation levels, 54 is in assert_lock_test.cc; 13, 53 and 59 take processes:
// test_protected_processes.py.)
class ProtectPains : public FileTest {
 protected:
  void SetUp() override {
    ASSERT_OK(
        db,
        "CREATE TABLE job(id TEXT PRIMARY KEY, state TEXT NOT NULL, n INTEGER NOT NULL DEFAULT 0);"
        "INSERT INTO job(id, state) VALUES ('j', 'running');" +
            protect_by("job", "[\"id\"]") + ";" + claim("j", 1, w1));
  }
  static std::string state(const std::string& word) {
    return "UPDATE job SET state = " + quoted(word) + " WHERE id = 'j'";
  }
  void take_over() { ASSERT_OK(db, claim("j", 2, w2)); }
  void write_as_successor(const std::string& write) {
    ASSERT_OK(db, "BEGIN IMMEDIATE;" + assert_key("j", 2, w2) + ";" + write + "; COMMIT");
  }

  Database db{path};
};

// pain 55: frameworks open files with trusted_schema off, where functions do not run in triggers.
TEST_F(ProtectPains, pain_55_triggers_work_where_the_schema_is_not_trusted) {
  ASSERT_OK(db, "CREATE TABLE two(a, b, u UNIQUE);" + protect_by("two", R"(["a", "b"])") + ";" +
                    claim("x/7", 1, w1));
  for (const bool by_pragma : {true, false}) {
    Database strict(path, Setup::loaded);
    if (by_pragma) {
      ASSERT_OK(strict, "PRAGMA trusted_schema = OFF");
    } else {
      sqlite3_db_config(strict.get(), SQLITE_DBCONFIG_TRUSTED_SCHEMA, 0, nullptr);
    }
    EXPECT_EQ(strict.value("PRAGMA trusted_schema"), "0");
    EXPECT_REFUSED(strict, state("done"), "ZF005", auth);
    EXPECT_REFUSED(strict, "INSERT INTO two VALUES ('x', 7, 1)", "ZF005", auth);
    EXPECT_OK(strict, "BEGIN IMMEDIATE;" + assert_keys(R"(["j", "x/7"])") + ";" + state("done") +
                          "; REPLACE INTO two VALUES ('x', 7, 1); COMMIT");
    EXPECT_OK(strict, protect_by("job", "[\"id\"]"));
  }
}

// pain 55: without the extension nothing is written, and the error names what is missing.
TEST_F(ProtectPains, pain_55_without_the_extension_the_error_is_clear) {
  Database without(path, Setup::plain);
  for (const std::string& write :
       {state("done"), std::string("INSERT INTO job(id, state) VALUES ('x', 'y')"),
        std::string("DELETE FROM job")}) {
    EXPECT_EQ(without.exec(write).message, "no such function: fence_check_v1");
  }
  EXPECT_EQ(without.value("SELECT state FROM job"), "running") << "reading is free";
  sqlite3_db_config(without.get(), SQLITE_DBCONFIG_ENABLE_LOAD_EXTENSION, 0, nullptr);
  char* message = nullptr;
  EXPECT_EQ(sqlite3_load_extension(without.get(), extension_path().c_str(), nullptr, &message),
            SQLITE_ERROR);
  EXPECT_STREQ(message, "not authorized") << "where load_extension is off";
  sqlite3_free(message);
}

// pain 71: a file that is restored repeats its epochs, and the former owner would own its rows
// again.
TEST_F(ProtectPains, pain_71_restored_file_is_noticed_by_who_keeps_the_anchor) {
  const std::string copy = directory.file("restored.db");
  ASSERT_OK(db, "VACUUM INTO " + quoted(copy));
  take_over();
  const std::string anchor = db.value("SELECT fence_anchor()");
  Database restored(copy, Setup::loaded);
  EXPECT_OK(restored,
            "BEGIN IMMEDIATE;" + assert_key("j", 1, w1) + ";" + state("of the past") + "; ROLLBACK")
      << "SQLite cannot know by itself";
  ASSERT_OK(restored, "SELECT fence_config('min_generation', " + anchor + ")");
  ASSERT_OK(restored, "BEGIN IMMEDIATE");
  EXPECT_REFUSED(restored, assert_key("j", 1, w1), "ZF007", auth);
  EXPECT_DOOMED(restored, state("of the past"), "ZF007");
  EXPECT_DOOMED(restored, "COMMIT", "ZF007");
  EXPECT_FALSE(restored.exec(state("of the past")).ok());
  EXPECT_REFUSED(restored, unprotect("job"), "ZF007", auth);
  EXPECT_EQ(restored.value("SELECT state FROM job"), "running");
  ASSERT_OK(db, "SELECT fence_config('min_generation', " + anchor + ")");
  write_as_successor(state("of the present"));
}

}  // namespace
}  // namespace fence::test
