// What a connection remembers from one call to the next, and all that must make it forget.
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

// Given the key k of w1 at epoch 1, in WAL mode, and a second connection.
class Remembered : public FileTest {
 protected:
  void SetUp() override {
    ASSERT_OK(db,
              "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL; CREATE TABLE t(id TEXT)");
    ASSERT_OK(db, claim("k", 1, w1));
  }

  static std::string add(int64_t idx, const std::string& key = "k") {
    return append(key, 1, w1, idx, "p") + ";";
  }
  static std::string row(int64_t idx) { return insert("k", 1, w1, idx, "p") + ";"; }

  // An entry that follows another one than the newest breaks the chain of seals.
  void expect_log(const std::string& idxs) {
    EXPECT_OK(other, "VACUUM");
    EXPECT_EQ(
        other.value("SELECT group_concat(idx) FROM (SELECT idx FROM oplog_entries ORDER BY 1)"),
        idxs);
    EXPECT_EQ(other.value("SELECT * FROM fence_verify WHERE severity <> 'info'"), "no row");
  }

  // Since it was asked last.
  int records_read() {
    int sum = 0;
    for (sqlite3_stmt* one = nullptr; (one = sqlite3_next_stmt(db.get(), one)) != nullptr;) {
      if (std::string(sqlite3_sql(one)).find("m.tail_seal") != std::string::npos) {
        sum += sqlite3_stmt_status(one, SQLITE_STMTSTATUS_RUN, 1);
      }
    }
    return sum;
  }

  Database db{path};
  Database other{path};
};

TEST_F(Remembered, a_record_is_read_once_for_many_appends) {
  records_read();
  ASSERT_OK(db, add(1) + add(2) + add(3));
  EXPECT_EQ(records_read(), 1);
  ASSERT_OK(db, "BEGIN IMMEDIATE;" + add(4) + row(6) + row(5) + add(100) + add(100) + add(101) +
                    "COMMIT");
  EXPECT_EQ(records_read(), 1);
  expect_log("1,2,3,4,5,6,100,101");
}

std::string set(const std::string& value, int64_t epoch = 1) {
  return "SELECT fenced_put('n', " + owner("k", epoch) + ", 'v', " + quoted(value) + ");";
}

TEST_F(Remembered, values_use_and_keep_the_record_too) {
  records_read();
  const std::string remove = "SELECT fenced_remove('n', " + owner("k", 1) + ", 'v');";
  ASSERT_OK(db, add(1) + set("a") + add(2) + remove + set("b") + add(3));
  EXPECT_EQ(records_read(), 1);
  ASSERT_OK(db, "BEGIN IMMEDIATE;" + set("c") + add(4) + set("c") + remove + add(5) + "COMMIT");
  EXPECT_EQ(records_read(), 1);
  expect_log("1,2,3,4,5");
}

TEST_F(Remembered, a_put_notices_a_claim_its_rollback_and_a_delete) {
  ASSERT_OK(db, set("a"));
  ASSERT_OK(other, claim("k", 2, w1));
  EXPECT_REFUSED(db, set("b"), "ZF001", auth);
  ASSERT_OK(db, "BEGIN; SAVEPOINT s;" + claim("k", 3, w1) + ";" + set("c", 3) + "ROLLBACK TO s");
  EXPECT_REFUSED(db, set("d", 3), "ZF004", auth);
  ASSERT_OK(db, "ROLLBACK;" + set("e", 2) + "SELECT fenced_delete('n', " + owner("k", 2) + ")");
  EXPECT_REFUSED(db, set("f", 2), "ZF003", auth);
  EXPECT_EQ(other.value("SELECT count(*) FROM fenced_values"), "0");
}

// SQLite asks the authorizer about whatever it prepares, the first time or again.
TEST_F(Remembered, nothing_is_prepared_after_the_first_calls) {
  ASSERT_OK(db, protect_by("t", R"(["id"])"));
  int asked = 0;
  const auto note = [](void* sum, int, const char*, const char*, const char*, const char*) {
    ++*static_cast<int*>(sum);
    return SQLITE_OK;
  };
  sqlite3_set_authorizer(db.get(), note, &asked);
  const std::string whose = "('n', " + owner("k", 1);
  std::string idxs = "?1";
  for (int i = 1; i < 70; ++i) {
    idxs += ", ?1 + " + std::to_string(i);
  }
  Statement one(db, "SELECT fenced_append" + whose + ", ?1, 'p')");
  Statement as_row(db, "INSERT INTO fenced_append VALUES " + whose + ", ?1, 'p')");
  Statement many(
      db, "SELECT fenced_append_many" + whose + ", json_array(" + idxs + "), zeroblob(280))");
  Statement begin(db, "BEGIN IMMEDIATE");
  Statement assertion(db, assert_key("k"));
  Statement write(db, "INSERT INTO t VALUES ('k')");
  Statement commit(db, "COMMIT");
  int64_t idx = 0;
  for (int round = 0; round < 5; ++round) {
    asked = 0;
    for (Statement* next :
         {&one, &as_row, &many, &begin, &assertion, &write, &one, &as_row, &many, &commit}) {
      sqlite3_bind_int64(next->get(), 1, idx += 70);
      next->step();
      EXPECT_EQ(sqlite3_reset(next->get()), SQLITE_OK) << sqlite3_errmsg(db.get());
    }
    // Making the TEMP table has SQLite prepare again what came before.
    EXPECT_TRUE(round == 1 || (asked > 0) == (round == 0)) << round << ": " << asked;
  }
  sqlite3_set_authorizer(db.get(), nullptr, nullptr);
}

// VACUUM moves the schema version, which is noticed by itself: so each of these goes without, too.
TEST_F(Remembered, another_connection_comes_between_two_transactions) {
  const auto block = [](int64_t idx) { return "BEGIN;" + add(idx) + "COMMIT"; };
  ASSERT_OK(db, block(1));
  ASSERT_OK(other, add(2) + "VACUUM");
  ASSERT_OK(db, block(3));
  ASSERT_OK(other, add(4));
  ASSERT_OK(db, block(5));
  ASSERT_OK(other, claim("k", 2, w2));
  EXPECT_REFUSED(db, block(5), "ZF001", auth);
  ASSERT_OK(db, "ROLLBACK");
  expect_log("1,2,3,4,5");
}

TEST_F(Remembered, another_connection_comes_between_two_appends_in_autocommit) {
  ASSERT_OK(db, add(1));
  ASSERT_OK(other, add(2) + "VACUUM");
  ASSERT_OK(db, add(3));
  ASSERT_OK(other, add(4) + "PRAGMA wal_checkpoint(TRUNCATE)");
  ASSERT_OK(db, add(5) + add(5));  // a repeat commits nothing
  ASSERT_OK(other, add(6));
  ASSERT_OK(db, add(7));
  ASSERT_OK(other, claim("k", 2, w2));
  EXPECT_REFUSED(db, add(7), "ZF001", auth);
  expect_log("1,2,3,4,5,6,7");
}

TEST_F(Remembered, the_commit_of_another_does_not_pass_for_one_that_failed) {
  ASSERT_OK(db, add(1));
  sqlite3_commit_hook(
      db.get(), [](void*) { return 1; }, nullptr);
  EXPECT_FALSE(db.exec(add(2)).ok());
  sqlite3_commit_hook(db.get(), nullptr, nullptr);
  ASSERT_OK(other, "INSERT INTO t VALUES ('x')");
  ASSERT_OK(db, add(3));
  expect_log("1,3");
}

TEST_F(Remembered, rollback_takes_the_end_of_the_log_back) {
  ASSERT_OK(db, row(1) + "BEGIN;" + add(2) + "ROLLBACK; BEGIN;" + add(3) + "COMMIT");
  ASSERT_OK(db, "BEGIN;" + add(4) + "ROLLBACK;" + add(5));
  expect_log("1,3,5");
}

TEST_F(Remembered, so_does_rollback_to) {
  ASSERT_OK(db, "SAVEPOINT a;" + add(1) + "ROLLBACK TO a;" + add(2) + "RELEASE a");
  ASSERT_OK(other, add(3) + "VACUUM");
  ASSERT_OK(db, "BEGIN;" + add(4) + "SAVEPOINT a; SAVEPOINT b;" + add(5) +
                    "RELEASE b; ROLLBACK TO a;" + add(6) + "ROLLBACK TO a;" + add(7) + "COMMIT");
  expect_log("2,3,4,7");
}

TEST_F(Remembered, so_does_a_statement_that_fails_after_its_append) {
  ASSERT_OK(db, "CREATE TABLE small(n CHECK (n < 3)); BEGIN;" + add(1));
  EXPECT_FALSE(db.exec("INSERT INTO small SELECT fenced_append('n', " + owner("k", 1) +
                       ", value, 'p') FROM json_each('[2, 3]')")
                   .ok());
  ASSERT_OK(db, add(4));
  EXPECT_REFUSED(db, insert("k", 1, w1, 5, "p") + ", ('n', " + owner("k", 1) + ", -1, 'p')",
                 "ZF010", plain_error);
  ASSERT_OK(db, add(6) + "COMMIT");
  expect_log("1,4,6");
}

TEST_F(Remembered, a_trim_of_the_same_transaction_counts) {
  ASSERT_OK(db, add(1));
  ASSERT_OK(other, add(2) + "VACUUM");
  ASSERT_OK(db, "BEGIN;" + add(3) + drop("k", 1, w1, 2) + ";" + add(100) + "COMMIT");
  expect_log("3,100");
}

TEST_F(Remembered, a_delete_and_a_publication_count) {
  ASSERT_OK(db, set_mode("optional"));
  ASSERT_OK(db, script(free_append("s", 1, "p"), del("s", unfenced), free_append("s", 1, "q"),
                       publish("k", 1, w1, "s", 1), add(3), free_append("s", 4, "p")));
  expect_log("1,3,4");
}

TEST_F(Remembered, a_reset_and_a_new_mode_count) {
  ASSERT_OK(db, script(set_mode("optional"), free_append("s", 1, "p"), set_mode("required")));
  EXPECT_REFUSED(db, free_append("s", 2, "p"), "ZF010", plain_error);
  ASSERT_OK(db, add(1) + reset("k", 0));
  EXPECT_FALSE(db.exec(add(1)).ok());
}

TEST_F(Remembered, each_caller_is_judged) {
  ASSERT_OK(db, add(1));
  EXPECT_REFUSED(db, append("k", 1, w2, 1, "p"), "ZF002", auth);
  ASSERT_OK(db, add(2));
  EXPECT_REFUSED(db, append("k", 1, "", 3, "p"), "ZF010", plain_error);
  EXPECT_REFUSED(db, free_append("k", 3, "p"), "ZF010", plain_error);
  ASSERT_OK(db, add(3) + "SELECT fence_config('min_generation', 100)");
  EXPECT_REFUSED(db, add(4), "ZF007", auth);
}

TEST_F(Remembered, damage_within_the_transaction_is_noticed) {
  sqlite3_db_config(db.get(), SQLITE_DBCONFIG_DEFENSIVE, 0, nullptr);
  ASSERT_OK(db, "DROP TRIGGER fence_meta_update");
  for (const char* damage :
       {"UPDATE fence_meta_v1 SET reset_last = 9", "DROP TABLE fence_control_v1"}) {
    ASSERT_OK(db, "BEGIN;" + row(1) + damage);
    EXPECT_REFUSED(db, add(2), "ZF020", auth);
    ASSERT_OK(db, "ROLLBACK");
  }
}

TEST_F(Remembered, more_logs_than_are_kept) {
  ASSERT_OK(db, set_mode("optional"));
  ASSERT_OK(db,
            "WITH RECURSIVE n(i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM n LIMIT 8400)"
            " INSERT INTO fenced_append SELECT 'n', 'k' || (i % 4200), NULL, NULL, i, 'p' FROM n");
  EXPECT_EQ(other.value("SELECT count(*) FROM oplog_entries"), "8400");
  EXPECT_EQ(other.value("SELECT * FROM fence_verify WHERE severity <> 'info'"), "no row");
}

TEST_F(Remembered, a_journal_mode_that_cannot_fence_is_noticed_after_wal) {
  ASSERT_OK(db, add(1));
  ASSERT_OK(other, "VACUUM");
  ASSERT_EQ(other.close(), SQLITE_OK);
  for (const std::string locking : {"NORMAL", "EXCLUSIVE"}) {
    for (const std::string mode : {"off", "memory"}) {
      ASSERT_OK(db, "PRAGMA journal_mode = WAL; PRAGMA locking_mode = " + locking + ";" + add(1));
      ASSERT_OK(db, "PRAGMA journal_mode = PERSIST; INSERT INTO t VALUES ('x')");
      sqlite3_db_config(db.get(), SQLITE_DBCONFIG_DEFENSIVE, 0, nullptr);
      ASSERT_EQ(db.value("PRAGMA journal_mode = " + mode), mode);
      EXPECT_REFUSED(db, add(2), "ZF012", plain_error);
    }
  }
}

TEST_F(Remembered, a_trigger_that_another_connection_dropped_is_missed) {
  const std::string write = "BEGIN;" + assert_key("k") + "; INSERT INTO t VALUES ('k'); COMMIT";
  ASSERT_OK(db, script(protect_by("t", R"(["id"])"), write));
  ASSERT_OK(other, "DROP TRIGGER fence_p_t_delete; VACUUM");
  EXPECT_REFUSED(db, write, "ZF020", auth);
}

}  // namespace
}  // namespace fence::test
