// What people with this problem complain about, where the state of the work stands in a table of
// their own. W1 is the process that was paused or replaced, W2 its successor. (12 is PostgreSQL's
// isolation levels, 54 is in assert_lock_test.cc; 13, 53 and 59 take processes:
// test_protected_processes.py.)
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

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
  std::string state_now() { return db.value("SELECT state FROM job WHERE id = 'j'"); }
  // A transaction of the first attempt, to its end.
  void expect_late(const std::string& write, const char* code = "ZF001") {
    ASSERT_OK(db, "BEGIN IMMEDIATE");
    EXPECT_REFUSED(db, assert_key("j", 1, w1), code, auth);
    EXPECT_DOOMED(db, write, code);
    EXPECT_DOOMED(db, "COMMIT", code);
  }
  void take_over() { ASSERT_OK(db, claim("j", 2, w2)); }
  void write_as_successor(const std::string& write) {
    ASSERT_OK(db, "BEGIN IMMEDIATE;" + assert_key("j", 2, w2) + ";" + write + "; COMMIT");
  }

  Database db{path};
};

TEST_F(ProtectPains, pain_1_job_that_is_rescued_completes_once) {
  take_over();
  write_as_successor(state("completed by the second"));
  expect_late(state("completed by the first"));
  EXPECT_EQ(state_now(), "completed by the second");
}

TEST_F(ProtectPains, pain_2_rescuer_does_not_overwrite_what_has_just_completed) {
  ASSERT_OK(db,
            "BEGIN IMMEDIATE;" + assert_key("j", 1, w1) + ";" + state("completed") + "; COMMIT");
  EXPECT_REFUSED(db, state("available"), "ZF005", auth) << "'is it running' is no authority";
  take_over();
  write_as_successor(state("available") + " AND state = 'running'");
  EXPECT_EQ(state_now(), "completed");
}

TEST_F(ProtectPains, pain_3_job_is_not_both_finished_and_failed) {
  ASSERT_OK(db, "CREATE TABLE finished(id TEXT); CREATE TABLE failed(id TEXT);" +
                    protect_by("finished", "[\"id\"]") + ";" + protect_by("failed", "[\"id\"]"));
  take_over();
  write_as_successor("INSERT INTO failed VALUES ('j');" + state("failed"));
  expect_late("INSERT INTO finished VALUES ('j')");
  EXPECT_REFUSED(db, "INSERT INTO finished VALUES ('j')", "ZF005", auth);
  EXPECT_EQ(db.value("SELECT (SELECT count(*) FROM finished), (SELECT count(*) FROM failed)"),
            "0|1");
}

TEST_F(ProtectPains, pain_5_late_write_after_a_lease_that_was_not_renewed_is_refused) {
  ASSERT_OK(db, check("j", 1, w1));
  take_over();
  expect_late(state("done"));
  EXPECT_EQ(state_now(), "running");
}

TEST_F(ProtectPains, pain_7_name_of_a_worker_is_no_identity) {
  ASSERT_OK(db, "ALTER TABLE job ADD COLUMN worker TEXT");
  take_over();
  write_as_successor("UPDATE job SET worker = 'worker-1', state = 'second attempt' WHERE id = 'j'");
  ASSERT_OK(db, "BEGIN IMMEDIATE");
  EXPECT_REFUSED(db, assert_key("j", 2, w1), "ZF002", auth)
      << "who knows the epoch is not the writer";
  EXPECT_DOOMED(db, "UPDATE job SET state = 'released' WHERE worker = 'worker-1'", "ZF002");
  EXPECT_DOOMED(db, "COMMIT", "ZF002");
  EXPECT_REFUSED(db, "UPDATE job SET state = 'heartbeat' WHERE worker = 'worker-1'", "ZF005", auth);
  EXPECT_EQ(state_now(), "second attempt");
}

TEST_F(ProtectPains, pain_10_checkpoint_raises_and_what_swallows_it_commits_nothing) {
  ASSERT_OK(db, "CREATE TABLE acknowledged(n)");
  take_over();
  ASSERT_OK(db, "BEGIN IMMEDIATE; SAVEPOINT attempt");
  EXPECT_FALSE(db.exec(assert_key("j", 1, w1)).ok());
  ASSERT_OK(db, "ROLLBACK TO attempt; RELEASE attempt; INSERT INTO acknowledged VALUES (17)");
  EXPECT_DOOMED(db, "COMMIT", "ZF001");
  EXPECT_EQ(db.value("SELECT (SELECT count(*) FROM acknowledged), n FROM job"), "0|0");
  EXPECT_EQ(db.value("SELECT code, key FROM fence_refusals"), "ZF001|j");
  EXPECT_REFUSED(db, "UPDATE job SET n = 17", "ZF005", auth);
  EXPECT_EQ(db.value("SELECT count FROM fence_stat WHERE code = 'ZF005'"), "1") << "counted";
}

TEST_F(ProtectPains, pain_11_check_is_no_assertion) {
  ASSERT_OK(db, "BEGIN IMMEDIATE;" + check("j", 1, w1));
  EXPECT_REFUSED(db, state("done"), "ZF005", auth);
  ASSERT_OK(db, "ROLLBACK");
}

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

TEST_F(ProtectPains, pain_66_check_stands_between_reading_and_writing) {
  const std::string step =
      "INSERT INTO job(id, state, n) VALUES ('j', 'running', 1) ON CONFLICT(id) DO UPDATE SET n = "
      "n + 1 RETURNING n";
  ASSERT_OK(db, "BEGIN IMMEDIATE;" + assert_key("j", 1, w1));
  EXPECT_EQ(db.value(step), "1");
  EXPECT_EQ(db.value(step), "2");
  ASSERT_OK(db, "COMMIT");
  take_over();
  expect_late(step);
  ASSERT_OK(db, "BEGIN IMMEDIATE;" + assert_key("j", 2, w2));
  EXPECT_EQ(db.value(step), "3");
  ASSERT_OK(db, "COMMIT");
}

TEST_F(ProtectPains, pain_70_decisions_of_two_leaders_are_those_of_one) {
  ASSERT_OK(db, "CREATE TABLE decision(what);" + protect("decision", "'[]', 'scheduler'") + ";" +
                    claim("scheduler", 1, w1) + ";" + claim("scheduler", 2, w2));
  ASSERT_OK(db, "BEGIN IMMEDIATE");
  EXPECT_REFUSED(db, assert_key("scheduler", 1, w1), "ZF001", auth);
  EXPECT_DOOMED(db, "INSERT INTO decision VALUES ('of the former leader')", "ZF001");
  EXPECT_DOOMED(db, "COMMIT", "ZF001");
  EXPECT_REFUSED(db, "INSERT INTO decision VALUES ('of nobody')", "ZF005", auth);
  ASSERT_OK(db, "BEGIN IMMEDIATE;" + assert_key("scheduler", 2, w2) +
                    "; INSERT INTO decision VALUES ('of the leader'); COMMIT");
  EXPECT_EQ(db.rows("SELECT what FROM decision"), std::vector<std::string>{"of the leader"});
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
