// Batches that are long enough for several entries to go into one statement.
#include "regress/sqlite/key_calls.h"

namespace fence::test {
namespace {

using EntryGroup = OwnedLog;

std::string payload_of(int idx) { return std::string(idx == 100 ? 40000 : idx % 7, 'p'); }

Result batch(Database& db, int first, int last) {
  std::string idxs;
  std::string frames;
  for (int idx = first; idx <= last; ++idx) {
    const std::string payload = payload_of(idx);
    idxs += "," + std::to_string(idx);
    frames += {0, 0, static_cast<char>(payload.size() >> 8), static_cast<char>(payload.size())};
    frames += payload;
  }
  return run(db, "SELECT fenced_append_many('n', " + owner("k", 7) + ", ?1, ?2)",
             {Value::text("[" + idxs.substr(1) + "]"), Value::blob(frames)});
}

TEST_F(EntryGroup, stores_what_single_appends_do_among_late_repeated_and_large_ones) {
  const std::string all = "SELECT * FROM fence_oplog_v1 ORDER BY idx";
  ASSERT_TRUE(succeeded(batch(db, 22, 22)));
  for (const int last : {85, 86, 87, 240}) {
    ASSERT_OK(db, "BEGIN");
    for (int idx = 3; idx <= last; ++idx) {
      ASSERT_OK(db, append("k", 7, w1, idx, payload_of(idx)));
    }
    const std::vector<std::string> single = db.rows(all);
    ASSERT_OK(db, "ROLLBACK; BEGIN");
    ASSERT_TRUE(succeeded(batch(db, 3, last)));
    EXPECT_EQ(db.rows(all), single);
    EXPECT_EQ(db.value("SELECT * FROM fence_verify"), "no row");
    ASSERT_OK(db, "ROLLBACK");
  }
}

TEST_F(EntryGroup, of_which_a_trigger_swallows_or_adds_one_is_refused) {
  sqlite3_db_config(db.get(), SQLITE_DBCONFIG_DEFENSIVE, 0, nullptr);
  for (const std::string deed :
       {"SELECT RAISE(IGNORE)",
        "INSERT INTO fence_oplog_v1 VALUES ('n', 'k', 99, 7, NEW.writer, x'', 0, NEW.seal)"}) {
    for (const std::string idx : {"3", "10", "66"}) {
      ASSERT_OK(db, "CREATE TRIGGER foe BEFORE INSERT ON fence_oplog_v1 WHEN NEW.idx = " + idx +
                        " BEGIN " + deed + "; END");
      EXPECT_TRUE(refused(batch(db, 3, 66), "ZF020", auth, "ZF020"));
      EXPECT_EQ(entries(db), two);
      ASSERT_OK(db, "DROP TRIGGER foe");
    }
  }
}

TEST_F(EntryGroup, is_stored_under_low_limits) {
  sqlite3_limit(db.get(), SQLITE_LIMIT_VARIABLE_NUMBER, 2);
  sqlite3_limit(db.get(), SQLITE_LIMIT_COMPOUND_SELECT, 1);
  sqlite3_limit(db.get(), SQLITE_LIMIT_SQL_LENGTH, 1000);
  sqlite3_limit(db.get(), SQLITE_LIMIT_VDBE_OP, 400);
  sqlite3_limit(db.get(), SQLITE_LIMIT_EXPR_DEPTH, 10);
  EXPECT_TRUE(succeeded(batch(db, 3, 66)));
}

}  // namespace
}  // namespace fence::test
