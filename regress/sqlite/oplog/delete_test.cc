// fenced_delete and fenced_drop_prefix: cancellation, a full disk, tampering and old snapshots.
#include "regress/sqlite/key_calls.h"

namespace fence::test {
namespace {

using Delete = OwnedLog;
using Rows = std::vector<std::string>;

// A zombie with an old snapshot cannot write into the next life either.
TEST(DeleteFile, M25_a_zombie_of_an_earlier_life_commits_nothing) {
  TemporaryDirectory directory;
  Database owner(directory.file("x.db"));
  ASSERT_OK(owner, "PRAGMA journal_mode = WAL");
  ASSERT_OK(owner, script(claim("k", 7, w1), append("k", 7, w1, 1, "old")));
  Database zombie(directory.file("x.db"), Setup::loaded);
  ASSERT_OK(zombie, "BEGIN; SELECT * FROM oplog_entries");
  ASSERT_OK(owner, script(del("k", 7), claim("k", 8, w2), append("k", 8, w2, 1, "new")));
  const Result late = zombie.exec(append("k", 7, w1, 2, "late"));
  EXPECT_EQ(late.rc, SQLITE_BUSY_SNAPSHOT) << late.message;
  ASSERT_OK(zombie, "ROLLBACK");
  EXPECT_REFUSED(zombie, append("k", 7, w1, 2, "late"), "ZF001", auth);
  EXPECT_EQ(entries(owner), Rows{"k|1|8|new"});
}

// Removing is stopped half-way: by the disk, or by somebody who stands in between.
TEST_F(Delete, L62_refused_midway_removes_nothing_and_can_be_done_again) {
  ASSERT_OK(db, put("k", 7, w1, "name", "x"));
  const Rows before = contents(db);
  // Under DEFENSIVE newer versions of SQLite do not let anybody make such a trigger.
  ASSERT_OK(db, "SELECT fence_config('defensive', 0)");
  for (const char* trigger : {"fence_oplog_v1 WHEN OLD.idx = 2 BEGIN", "fence_value_v1 BEGIN"}) {
    SCOPED_TRACE(trigger);
    ASSERT_OK(db, std::string("CREATE TEMP TRIGGER midway BEFORE DELETE ON main.") + trigger +
                      " SELECT RAISE(ABORT, 'midway'); END");
    EXPECT_REFUSED(db, del("k", 7), "ZF020", auth);
    EXPECT_TRUE(db.autocommit());
    EXPECT_EQ(contents(db), before);
    ASSERT_OK(db, "DROP TRIGGER midway");
  }
  ASSERT_OK(db, claim("k", 8, w2));
  EXPECT_EQ(db.value(del("k", 8, w2)), "2") << "the new owner finishes it";
}

int cancel_once(void* steps_left) { return --*static_cast<int*>(steps_left) == 0 ? 1 : 0; }

// Cancelled at every point there is: all of it, or nothing.
TEST_F(Delete, L62_cancelled_midway_removes_nothing) {
  for (int idx = 3; idx < 8; ++idx) ASSERT_OK(db, append("k", 7, w1, idx, "x"));
  ASSERT_OK(db, put("k", 7, w1, "name", "x"));
  const Rows before = contents(db);
  int steps = 0;
  for (bool done = false; !done && steps < 5000; ++steps) {
    SCOPED_TRACE(steps);
    int left = steps + 1;
    sqlite3_progress_handler(db.get(), 1, cancel_once, &left);
    const Result result = db.exec(del("k", 7));
    sqlite3_progress_handler(db.get(), 0, nullptr, nullptr);
    ASSERT_TRUE(db.autocommit());
    // The last points lie behind the commit.
    done = result.ok() || (entries(db).empty() && all_values(db).empty());
    ASSERT_TRUE(done || contents(db) == before) << result.message;
  }
  EXPECT_GT(steps, 100) << "it was disturbed at many points";
  EXPECT_LT(steps, 5000) << "and came through in the end";
  EXPECT_EQ(entries(db), Rows{});
  EXPECT_EQ(all_values(db), Rows{});
}

TEST_F(Delete, of_a_log_with_content_that_somebody_put_there_is_noticed) {
  ASSERT_OK(db, del("k", 7));
  ASSERT_OK(db, "SELECT fence_config('defensive', 0); DROP TRIGGER fence_oplog_insert");
  ASSERT_OK(db,
            "INSERT INTO fence_oplog_v1 VALUES ('n', 'k', 1, 7, zeroblob(16), x'', 0,"
            " zeroblob(16))");
  EXPECT_REFUSED(db, claim("k", 8, w1), "ZF020", auth);
  EXPECT_REFUSED(db, del("k", 7), "ZF020", auth);
}

// Given the record (k,7,W1) with the entries 10, 11 and 12.
class Trim : public ::testing::Test {
 protected:
  Trim() {
    EXPECT_OK(db, claim("k", 7, w1));
    for (const int idx : {10, 11, 12}) EXPECT_OK(db, append("k", 7, w1, idx, "x"));
  }
  // first|last|length
  std::string extent() {
    return db.value("SELECT first_idx, last_idx, length FROM oplog_status WHERE key = 'k'");
  }

  Database db;
};

TEST_F(Trim, takes_an_idx_from_0_to_2_to_the_63_minus_1) {
  const std::string with = "SELECT fenced_drop_prefix('n', 'k', 7, " + quoted(w1) + ", ";
  for (const char* bad : {"NULL", "-1", "9223372036854775808", "1.5", "'x'", "x'31'", "''"}) {
    expect_clean_refusal(db, with + bad + ")", "ZF010");
  }
  EXPECT_EQ(db.value(with + "'10')"), "1");
  EXPECT_EQ(db.value(with + "11.0)"), "1");
}

// In a transaction of the application a trim that stopped half-way cannot be kept.
TEST_F(Trim, cancelled_midway_in_a_transaction_keeps_nothing_of_it) {
  ASSERT_OK(db, "CREATE TABLE t(x)");
  const Rows before = contents(db);
  int steps = 0;
  for (bool done = false; !done && steps < 5000; ++steps) {
    SCOPED_TRACE(steps);
    ASSERT_OK(db, "BEGIN; INSERT INTO t VALUES (1)");
    int left = steps + 1;
    sqlite3_progress_handler(db.get(), 1, cancel_once, &left);
    const bool answered = db.exec(drop("k", 7, w1, 11)).ok();
    sqlite3_progress_handler(db.get(), 0, nullptr, nullptr);
    if (answered && left <= 0) {  // the cancellation hit a statement that the call can do without
      ASSERT_EQ(extent(), "12|12|1");
      ASSERT_OK(db, "ROLLBACK");
      continue;
    }
    done = db.exec("COMMIT").ok() && extent() == "12|12|1";
    db.exec("ROLLBACK");
    ASSERT_TRUE(done || (!answered && contents(db) == before));
  }
  EXPECT_GT(steps, 50) << "it was disturbed at many points";
  EXPECT_LT(steps, 5000) << "and came through in the end";
  EXPECT_EQ(extent(), "12|12|1");
}

// A full disk is no tampering, and what it stopped half-way cannot be kept.
TEST_F(Trim, after_a_full_disk_the_transaction_is_refused_and_says_why) {
  ASSERT_OK(db, "CREATE TABLE t(x)");
  const Rows before = contents(db);
  const int64_t pages = std::stoll(db.value("PRAGMA page_count"));
  ASSERT_OK(db, "PRAGMA max_page_count = " + std::to_string(pages + 3));
  ASSERT_OK(db, "BEGIN; INSERT INTO t VALUES (1)");
  const std::string large = "SELECT fenced_append('n', " + owner("k", 7) + ", 20, zeroblob(60000))";
  EXPECT_EQ(db.exec(large).rc, SQLITE_FULL);
  for (const std::string& sql : {append("k", 7, w1, 21, "x"), std::string("COMMIT")}) {
    const Result result = db.exec(sql);
    EXPECT_EQ(result.rc, auth) << result.message;
    EXPECT_EQ(
        result.message.rfind(
            "ZF009 transaction_refused: transaction is rollback-only because a SQLite error", 0),
        0U)
        << result.message;
    EXPECT_EQ(detail(result, "code"), "ZF009");
  }
  db.exec("ROLLBACK");
  EXPECT_EQ(contents(db), before);
  EXPECT_EQ(db.value("SELECT count FROM fence_stat WHERE code = 'ZF020'"), "0");
  ASSERT_OK(db, "PRAGMA max_page_count = 100000");
  EXPECT_OK(db, large);
}

// What the trim took, nobody can put back: the seal of the record covers the mark.
TEST_F(Trim, remembered_mark_cannot_be_lowered_unseen) {
  ASSERT_OK(db, drop("k", 7, w1, 12));
  ASSERT_OK(db, "SELECT fence_config('defensive', 0); DROP TRIGGER fence_meta_update");
  ASSERT_OK(db, "UPDATE fence_meta_v1 SET trimmed = 5");
  EXPECT_REFUSED(db, append("k", 7, w1, 10, "x"), "ZF020", auth);
}

}  // namespace
}  // namespace fence::test
