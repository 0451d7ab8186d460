// fence_assert_shard, claims in a bound namespace, and tables that are protected by shard or any.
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
};

TEST_F(ShardAssertion, moved_in_the_same_breath_is_not_written_by_the_former_owner) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL; BEGIN;" + assert_shard(3));
  Database other(path, Setup::loaded);
  ASSERT_OK(other, register_executor(2) + ";" + deregister(1));
  EXPECT_EQ(db.exec(set(3)).rc, SQLITE_BUSY_SNAPSHOT);
  ASSERT_OK(db, "ROLLBACK; BEGIN");
  EXPECT_REFUSED(db, assert_shard(3), "ZF001", auth);
  ASSERT_OK(db, "ROLLBACK");
}

TEST_F(ShardAssertion, the_repair_of_a_mode_keeps_the_namespace_bound) {
  EXPECT_OK(db, "SELECT fence_namespace_set('n', 'optional', 1, 's')");
  EXPECT_EQ(db.rows("SELECT problem, repair FROM fence_doctor WHERE object = 'namespace n'"),
            Rows{"is in mode optional, so writes without an epoch are accepted, even from a "
                 "superseded owner (repair once every program claims its keys)|SELECT "
                 "fence_namespace_set('n', 'required', 1, 's')"});
}

// A namespace is bound without a change of the schema: each transaction looks anew.
TEST_F(ShardAssertion, by_any_counts_from_the_binding_on) {
  ASSERT_OK(db, protect("epoch") + ";SELECT fence_namespace_set('n', 'required', 0, NULL);" +
                    protect("any"));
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

TEST_F(ShardAssertion, a_claim_under_a_lapsed_lease_counts_until_the_shard_has_no_owner) {
  clock_ahead_ms += 60000;
  EXPECT_OK(db, claim(key_of(1), 0, process_uuid(1))) << "nobody took it";
  ASSERT_OK(db, "SELECT shard_rebalance('s')");
  EXPECT_REFUSED(db, claim(key_of(1), 0, process_uuid(1)), "ZF002", auth);
  EXPECT_EQ(detail(db.exec(claim(key_of(1), 0, process_uuid(1))), "stored_writer"), "NULL");
}

TEST_F(ShardAssertion, a_claim_of_a_changed_shard_is_ZF019) {
  edit(path, "UPDATE fence_shard_v1 SET epoch = 5, seen = 5 WHERE shard = 1");
  EXPECT_REFUSED(db, claim(key_of(1), 5, process_uuid(1)), "ZF019", plain_error);
  EXPECT_OK(db, claim(key_of(2), 0, process_uuid(1)));
}

}  // namespace
}  // namespace fence::test
