// A trim or a delete removes neighbouring entries by one statement, and never another key's.
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

class TrimGroups : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_OK(db, claim("k", 1, w1) + ";" + claim("other", 1, w1)); }

  void fill(const std::string& key, int first, int last, size_t size = 10) {
    for (int idx = first; idx <= last; ++idx) {
      ASSERT_OK(db, append(key, 1, w1, idx, std::string(size, 'p')));
    }
  }
  std::string trim(int through) {
    return db.value("SELECT fenced_drop_prefix('n', " + owner("k", 1) + ", " +
                    std::to_string(through) + ")");
  }
  // Counts the statements since it was last asked. SQLite also counts each row's trigger.
  int deletes(int rows) {
    int sum = -rows;
    for (sqlite3_stmt* one = nullptr; (one = sqlite3_next_stmt(db.get(), one)) != nullptr;) {
      if (std::string_view(sqlite3_sql(one)).starts_with("DELETE FROM main.fence_oplog_v1")) {
        sum += sqlite3_stmt_status(one, SQLITE_STMTSTATUS_RUN, 1);
      }
    }
    return sum;
  }
  void TearDown() override {
    EXPECT_EQ(db.value("SELECT * FROM fence_verify WHERE severity <> 'info'"), "no row");
  }

  Database db;
};

TEST_F(TrimGroups, end_at_another_keys_row_and_at_the_mark) {
  fill("k", 1, 10);
  fill("other", 1, 10);
  fill("k", 12, 30);
  fill("k", 11, 11);
  EXPECT_EQ(trim(20), "20");
  EXPECT_EQ(deletes(20), 3);
  EXPECT_EQ(db.rows("SELECT key, min(idx), count(*) FROM oplog_entries GROUP BY 1"),
            (std::vector<std::string>{"k|21|10", "other|1|10"}));
  EXPECT_EQ(db.value("SELECT fenced_delete('n', " + owner("k", 1) + ")"), "10");
  EXPECT_EQ(deletes(10), 1);
}

TEST_F(TrimGroups, are_small_in_bytes) {
  fill("k", 1, 8, 1000);
  fill("k", 9, 11, 5000);
  EXPECT_EQ(trim(11), "11");
  EXPECT_EQ(deletes(11), 2 + 3);
}

TEST_F(TrimGroups, fail_if_a_row_is_skipped) {
  fill("k", 1, 5);
  fill("other", 1, 1);
  ASSERT_OK(db,
            "SELECT fence_config('defensive', 0); CREATE TEMP TRIGGER along BEFORE DELETE ON"
            " main.fence_oplog_v1 WHEN OLD.idx = 2 BEGIN SELECT RAISE(IGNORE); END");
  EXPECT_EQ(trim(4).substr(0, 12), "error: ZF020");
  ASSERT_OK(db, "DROP TRIGGER along");
  EXPECT_EQ(db.value("SELECT count(*) FROM oplog_entries"), "6");
}

}  // namespace
}  // namespace fence::test
