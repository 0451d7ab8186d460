// Claims in a namespace that is bound to a shard space, and how it is bound.
#include "core/hash/ring_hash.h"
#include "regress/sqlite/shard_calls.h"

namespace fence::test {
namespace {

// 'n' is bound to 's', all of whose shards executor 1 owns at epoch 0. k0 … k7: keys of shards 0
// … 7.
class ShardClaim : public ShardSpaceTest {
 protected:
  void SetUp() override {
    ShardSpaceTest::SetUp();
    ASSERT_OK(db, register_executor(1));
    ASSERT_OK(db, bind());
  }
  static std::string bind(const std::string& space = "'s'") {
    return "SELECT fence_namespace_set('n', 'required', 0, " + space + ")";
  }
  static std::string key_of(int shard) {
    for (int i = 0;; ++i) {
      std::string key = "key " + std::to_string(i);
      if (shard_of(key, 8) == shard) return key;
    }
  }
};

TEST_F(ShardClaim, is_the_owners_at_the_shards_epoch_only) {
  const std::string key = key_of(3);
  EXPECT_REFUSED(db, claim(key, 0, process_uuid(2)), "ZF002", auth);
  EXPECT_REFUSED(db, claim(key, 1, process_uuid(1)), "ZF004", auth);
  EXPECT_REFUSED(db, claim(key, 1, process_uuid(2)), "ZF004", auth);
  EXPECT_OK(db, claim(key, 0, process_uuid(1)));
  EXPECT_OK(db, claim(key, 0, process_uuid(1))) << "again";
  ASSERT_OK(db, register_executor(2) + ";" + deregister(1));
  const Result stale = db.exec(claim(key_of(3) + "x", 0, process_uuid(1)));
  EXPECT_EQ(stale.message.substr(0, 5), shard_of(key_of(3) + "x", 8) >= 0 ? "ZF001" : "");
  EXPECT_OK(db, append(key, 0, process_uuid(1), 1, "until the new owner has claimed it"));
  EXPECT_OK(db, claim(key, 1, process_uuid(2)));
  EXPECT_REFUSED(db, append(key, 0, process_uuid(1), 2, "x"), "ZF001", auth);
}

TEST_F(ShardClaim, refused_names_shard_epoch_and_address) {
  const std::string key = key_of(5);
  const Result result = db.exec(claim(key, 7, process_uuid(2)));
  ASSERT_TRUE(refused(result, "ZF004", auth, "ZF004"));
  EXPECT_EQ(detail(result, "shard"), "5");
  EXPECT_EQ(detail(result, "space"), "s");
  EXPECT_EQ(detail(result, "address"), "h1");
  EXPECT_EQ(detail(result, "stored_epoch"), "0");
  EXPECT_EQ(detail(result, "namespace"), "n");
  EXPECT_EQ(detail(result, "key"), key);
  const Result other = db.exec(claim(key, 0, process_uuid(2)));
  EXPECT_NE(other.message.find("at h1"), std::string::npos) << other.message;
}

TEST_F(ShardClaim, of_many_keys_of_several_shards_is_all_or_nothing) {
  const auto many = [](const std::string& claims, int process) {
    return "SELECT oplog_metadata_upsert_many('n', " + quoted(claims) + ", " +
           quoted(process_uuid(process)) + ")";
  };
  const auto one = [](int shard, int epoch) {
    return "{\"key\":\"" + key_of(shard) + "\",\"epoch\":" + std::to_string(epoch) + "}";
  };
  const std::string all = "[" + one(0, 0) + "," + one(1, 0) + "," + one(2, 0) + "]";
  EXPECT_REFUSED(db, many("[" + one(0, 0) + "," + one(1, 3) + "]", 1), "ZF004", auth);
  EXPECT_REFUSED(db, many(all, 2), "ZF002", auth);
  EXPECT_EQ(db.value("SELECT count(*) FROM oplog_metadata"), "0");
  EXPECT_OK(db, many(all, 1));
  EXPECT_EQ(db.value("SELECT count(*) FROM oplog_metadata"), "3");
}

TEST_F(ShardClaim, tried_answers_false_for_each_of_the_three_codes) {
  const auto code = [&](int epoch, int process) {
    return db.value(
        "SELECT json_extract(a, '$.owned') || json_extract(a, '$.code') ||"
        " json_extract(a, '$.shard') FROM (SELECT try_oplog_metadata_upsert('n', " +
        quoted(key_of(2)) + ", " + std::to_string(epoch) + ", " + quoted(process_uuid(process)) +
        ") AS a)");
  };
  EXPECT_EQ(code(0, 2), "0ZF0022");
  EXPECT_EQ(code(4, 1), "0ZF0042");
  ASSERT_OK(db, register_executor(2) + ";" + deregister(1));
  EXPECT_EQ(code(0, 1), "0ZF0012");
  EXPECT_EQ(db.value("SELECT json_extract(try_oplog_metadata_upsert('n', " + quoted(key_of(2)) +
                     ", 1, " + quoted(process_uuid(2)) + "), '$.owned')"),
            "1");
}

TEST_F(ShardClaim, of_a_shard_without_owner_is_ZF002_and_of_a_lapsed_one_the_epoch_decides) {
  clock_ahead_ms += 60000;
  EXPECT_OK(db, claim(key_of(1), 0, process_uuid(1))) << "nobody took it";
  ASSERT_OK(db, "SELECT shard_rebalance('s')");
  EXPECT_REFUSED(db, claim(key_of(1), 0, process_uuid(1)), "ZF002", auth);
  EXPECT_EQ(detail(db.exec(claim(key_of(1), 0, process_uuid(1))), "stored_writer"), "NULL");
}

TEST_F(ShardClaim, of_a_changed_shard_is_ZF019) {
  edit(path, "UPDATE fence_shard_v1 SET epoch = 5, seen = 5 WHERE shard = 1");
  EXPECT_REFUSED(db, claim(key_of(1), 5, process_uuid(1)), "ZF019", plain_error);
  EXPECT_OK(db, claim(key_of(2), 0, process_uuid(1)));
}

TEST_F(ShardClaim, binding_is_seen_and_taken_back) {
  EXPECT_EQ(db.value("SELECT namespace, mode, shard_space FROM fence_namespaces"), "n|required|s");
  EXPECT_OK(db, "SELECT fence_namespace_set('n', 'required')");
  EXPECT_EQ(db.value("SELECT shard_space FROM fence_namespaces"), "NULL");
  EXPECT_OK(db, claim(key_of(3), 9, w1));
  EXPECT_EQ(errors(db), Rows{});
}

TEST_F(ShardClaim, binding_checks_what_it_is_given) {
  EXPECT_REFUSED(db, bind("'none'"), "ZF012", plain_error);
  EXPECT_REFUSED(db, bind("''"), "ZF010", plain_error);
  EXPECT_REFUSED(db, bind("5"), "ZF010", plain_error);
  EXPECT_REFUSED(db, "SELECT fence_namespace_set('n', 'unfenced', 0, 's')", "ZF012", plain_error);
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, bind(), "ZF012", plain_error);
  ASSERT_OK(db, "COMMIT");
  EXPECT_EQ(db.value("SELECT shard_space FROM fence_namespaces"), "s");
}

TEST_F(ShardClaim, binding_mints_past_the_records_of_the_namespace) {
  const std::string other =
      "SELECT oplog_metadata_upsert('m', " + quoted(key_of(4)) + ", 70, " + quoted(w1) + ")";
  ASSERT_OK(db, other);
  ASSERT_OK(db, "SELECT fence_namespace_set('m', 'required', 0, 's')");
  EXPECT_EQ(owners(), "0:0@h1 1:0@h1 2:0@h1 3:0@h1 4:71@h1 5:0@h1 6:0@h1 7:0@h1");
  EXPECT_REFUSED(db, other, "ZF001", auth);
  ASSERT_OK(db, "SELECT fence_namespace_set('m', 'required', 0, 's')");
  EXPECT_EQ(owners(), "0:0@h1 1:0@h1 2:0@h1 3:0@h1 4:71@h1 5:0@h1 6:0@h1 7:0@h1") << "once";
}

TEST_F(ShardClaim, a_purge_keeps_the_binding) {
  ASSERT_OK(db, claim(key_of(0), 0, process_uuid(1)));
  ASSERT_OK(db, "SELECT fenced_delete('n', " + quoted(key_of(0)) + ", 0, " +
                    quoted(process_uuid(1)) + ")");
  EXPECT_EQ(db.value("SELECT fence_purge('n', 0)"), "1");
  EXPECT_EQ(db.value("SELECT shard_space, floor FROM fence_namespaces"), "s|0");
  EXPECT_EQ(errors(db), Rows{});
}

}  // namespace
}  // namespace fence::test
