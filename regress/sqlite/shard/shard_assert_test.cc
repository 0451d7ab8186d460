// fence_assert_shard, and tables that are protected by shard or by any.
#include "core/hash/ring_hash.h"
#include "regress/sqlite/shard_calls.h"

namespace fence::test {
namespace {

std::string assert_shard(int shard, int64_t epoch = 0, int process = 1) {
  return "SELECT fence_assert_shard('s', " + std::to_string(shard) + ", " + std::to_string(epoch) +
         ", " + quoted(process_uuid(process)) + ");";
}

// The table job, by shard, has a row of each shard; executor 1 owns all at epoch 0.
class ShardAssertion : public ShardSpaceTest {
 protected:
  void SetUp() override {
    ShardSpaceTest::SetUp();
    ASSERT_OK(db, register_executor(1));
    ASSERT_OK(db,
              "SELECT fence_namespace_set('n', 'required', 0, 's');"
              "CREATE TABLE job(id TEXT PRIMARY KEY, v INTEGER NOT NULL DEFAULT 0)");
    for (int shard = 0; shard < 8; ++shard) {
      ASSERT_OK(db, "INSERT INTO job(id) VALUES (" + quoted(key_of(shard)) + ")");
    }
    ASSERT_OK(db, protect("shard"));
  }
  static std::string protect(const std::string& by) {
    return "SELECT fence_protect('job', 'n', '[\"id\"]', NULL, " + quoted(by) + ")";
  }
  static std::string key_of(int shard) {
    for (int i = 0;; ++i) {
      std::string key = "key " + std::to_string(i);
      if (shard_of(key, 8) == shard) return key;
    }
  }
  static std::string set(int shard) {
    return "UPDATE job SET v = v + 1 WHERE id = " + quoted(key_of(shard));
  }
  std::string value_of(int shard) {
    return db.value("SELECT v FROM job WHERE id = " + quoted(key_of(shard)));
  }
};

TEST_F(ShardAssertion, opens_the_rows_of_the_shard_for_the_transaction) {
  EXPECT_REFUSED(db, set(3), "ZF005", auth);
  ASSERT_OK(db, "BEGIN;" + assert_shard(3) + set(3));
  const Result refused_row = db.exec(set(4));
  EXPECT_TRUE(refused(refused_row, "ZF005", auth, "ZF005"));
  EXPECT_EQ(detail(refused_row, "shard"), "4");
  EXPECT_EQ(detail(refused_row, "key"), key_of(4));
  ASSERT_OK(db, assert_shard(4) + set(4) + "; COMMIT");
  EXPECT_EQ(value_of(3) + value_of(4), "11");
  EXPECT_REFUSED(db, set(3), "ZF005", auth);
}

TEST_F(ShardAssertion, by_shard_is_not_opened_by_the_key_and_by_any_is) {
  ASSERT_OK(db, claim(key_of(2), 0, process_uuid(1)));
  const std::string by_key =
      "SELECT fence_assert('n', " + quoted(key_of(2)) + ", 0, " + quoted(process_uuid(1)) + ");";
  ASSERT_OK(db, "BEGIN;" + by_key);
  EXPECT_REFUSED(db, set(2), "ZF005", auth);
  ASSERT_OK(db, assert_shard(2) + set(2) + "; COMMIT");
  ASSERT_OK(db, protect("any"));
  EXPECT_OK(db, "BEGIN;" + by_key + set(2) + "; COMMIT");
  EXPECT_OK(db, "BEGIN;" + assert_shard(2) + set(2) + "; COMMIT");
  ASSERT_OK(db, "BEGIN;" + assert_shard(1));
  EXPECT_REFUSED(db, set(2), "ZF005", auth);
  ASSERT_OK(db, "COMMIT");
  EXPECT_EQ(value_of(2), "3");
  EXPECT_EQ(db.value("SELECT by FROM fence_protected"), "any");
}

TEST_F(ShardAssertion, of_who_lost_the_shard_dooms) {
  ASSERT_OK(db, register_executor(2) + ";" + deregister(1));
  const std::pair<std::string, const char*> stale[] = {{assert_shard(3, 0, 1), "ZF001"},
                                                       {assert_shard(3, 1, 1), "ZF002"},
                                                       {assert_shard(3, 2, 2), "ZF004"}};
  for (const auto& [call, code] : stale) {
    ASSERT_OK(db, "BEGIN");
    const Result result = db.exec(call);
    EXPECT_TRUE(refused(result, code, auth, code)) << call;
    EXPECT_EQ(detail(result, "address"), "h2");
    ASSERT_DOOMED(db, set(3), code);
    EXPECT_DOOMED(db, "COMMIT", code);
  }
  EXPECT_EQ(value_of(3), "0");
  EXPECT_OK(db, "BEGIN;" + assert_shard(3, 1, 2) + set(3) + "; COMMIT");
}

TEST_F(ShardAssertion, checks_its_arguments_and_its_transaction) {
  EXPECT_REFUSED(db, assert_shard(3), "ZF012", plain_error);
  ASSERT_OK(db, "BEGIN");
  const std::string writer = quoted(process_uuid(1));
  for (const std::string& arguments :
       {"NULL, 0, 0, " + writer, "'', 0, 0, " + writer, "'s', 'x', 0, " + writer,
        "'s', NULL, 0, " + writer, "'s', -1, 0, " + writer, "'s', 8, 0, " + writer,
        "'s', 0, -1, " + writer, std::string("'s', 0, 0, 'x'"), std::string("'s', 0, 0, NULL")}) {
    EXPECT_REFUSED(db, "SELECT fence_assert_shard(" + arguments + ")", "ZF010", plain_error);
  }
  EXPECT_REFUSED(db, "SELECT fence_assert_shard('none', 0, 0, " + writer + ")", "ZF012",
                 plain_error);
  EXPECT_REFUSED(db, "SELECT fence_assert_shard('s', 0, NULL, " + writer + ")", "ZF012",
                 plain_error);
  EXPECT_OK(db, assert_shard(0) + "COMMIT");
}

TEST_F(ShardAssertion, savepoints_take_back_what_they_undo) {
  ASSERT_OK(db, "BEGIN; SAVEPOINT a;" + assert_shard(1) + set(1) + "; ROLLBACK TO a");
  EXPECT_REFUSED(db, set(1), "ZF005", auth);
  ASSERT_OK(db, assert_shard(1) + "RELEASE a;" + set(1) + "; SAVEPOINT b; ROLLBACK TO b;" + set(1) +
                    "; COMMIT");
  EXPECT_EQ(value_of(1), "2");
}

TEST_F(ShardAssertion, two_epochs_of_a_shard_in_a_transaction_are_ZF012) {
  ASSERT_OK(db, "BEGIN;" + assert_shard(1));
  EXPECT_REFUSED(db, assert_shard(1, 5), "ZF012", plain_error);
  EXPECT_OK(db, assert_shard(1) + assert_shard(2) + "COMMIT");
}

TEST_F(ShardAssertion, a_row_that_moves_to_another_shard_needs_both) {
  const std::string move =
      "UPDATE job SET id = " + quoted(key_of(5) + "'") + " WHERE id = " + quoted(key_of(1));
  const int to = shard_of(key_of(5) + "'", 8);
  ASSERT_NE(to, 1);
  ASSERT_OK(db, "BEGIN;" + assert_shard(1));
  EXPECT_REFUSED(db, move, "ZF005", auth);
  EXPECT_OK(db, assert_shard(to) + move + "; COMMIT");
}

TEST_F(ShardAssertion, moved_in_the_same_breath_is_not_written_by_the_former_owner) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL; BEGIN;" + assert_shard(3));
  Database other(path, Setup::loaded);
  ASSERT_OK(other, register_executor(2) + ";" + deregister(1));
  EXPECT_EQ(db.exec(set(3)).rc, SQLITE_BUSY_SNAPSHOT);
  ASSERT_OK(db, "ROLLBACK; BEGIN");
  EXPECT_REFUSED(db, assert_shard(3), "ZF001", auth);
  ASSERT_OK(db, "ROLLBACK");
}

TEST_F(ShardAssertion, namespace_stays_bound_while_a_table_is_protected_by_shard_or_any) {
  ASSERT_OK(db, "SELECT shard_space_create('other', 8)");
  for (const char* space : {"NULL", "'other'"}) {
    EXPECT_REFUSED(db, std::string("SELECT fence_namespace_set('n', 'required', 0, ") + space + ")",
                   "ZF012", plain_error);
  }
  EXPECT_OK(db, "SELECT fence_namespace_set('n', 'optional', 1, 's')");
  EXPECT_EQ(db.rows("SELECT problem, repair FROM fence_doctor WHERE object = 'namespace n'"),
            Rows{"is in mode optional, so writes without an epoch are accepted, even from a "
                 "superseded owner (repair once every program claims its keys)|SELECT "
                 "fence_namespace_set('n', 'required', 1, 's')"});
  ASSERT_OK(db, protect("any"));
  EXPECT_REFUSED(db, "SELECT fence_namespace_set('n', 'required')", "ZF012", plain_error);
  ASSERT_OK(db, protect("epoch"));
  EXPECT_OK(db, "SELECT fence_namespace_set('n', 'required')");
  EXPECT_REFUSED(db, protect("shard"), "ZF012", plain_error);
}

// A namespace is bound without a change of the schema: each transaction looks anew.
TEST_F(ShardAssertion, by_any_counts_from_the_binding_on) {
  ASSERT_OK(db,
            protect("epoch") + ";SELECT fence_namespace_set('n', 'required');" + protect("any"));
  Database other(path, Setup::loaded);
  ASSERT_OK(db, "BEGIN;" + assert_shard(3));
  EXPECT_REFUSED(db, set(3), "ZF005", auth);
  ASSERT_OK(db, "COMMIT");
  ASSERT_OK(other, "SELECT fence_namespace_set('n', 'required', 0, 's')");
  EXPECT_OK(db, "BEGIN;" + assert_shard(3) + set(3) + "; COMMIT");
}

TEST_F(ShardAssertion, a_protected_table_that_lost_a_trigger_refuses_the_assertion) {
  Database plain(path, Setup::plain);
  ASSERT_OK(plain, "DROP TRIGGER fence_p_job_update");
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_shard(0), "ZF020", auth);
  ASSERT_OK(db, "ROLLBACK");
  ASSERT_OK(db,
            db.value("SELECT repair FROM fence_doctor WHERE object GLOB '*fence_p_job_update*'"));
  EXPECT_EQ(db.value("SELECT by FROM fence_protected"), "shard") << "as it was before";
  EXPECT_OK(db, "BEGIN;" + assert_shard(0) + set(0) + "; COMMIT");
}

}  // namespace
}  // namespace fence::test
