// Whoever would own a shard, or keep a lease, without asking.
#include <filesystem>

#include "regress/sqlite/scene.h"
#include "regress/sqlite/shard_calls.h"

namespace fence::test {
namespace {

// Executor 1 owns the shards 0 and 1 of 's', executor 2 nothing.
class ShardAttack : public Attack {
 protected:
  void SetUp() override {
    Attack::SetUp();
    Database db(path, Setup::loaded);
    ASSERT_OK(db, create_space(2) + ";" + register_executor(1) + ";" + register_executor(2));
    accept_changes();
  }

  void expect_usual() {
    expect_untouched();
    Database db(path, Setup::loaded);
    EXPECT_OK(db, renew(1));
    EXPECT_EQ(errors(db), Rows{});
  }
};

const std::string second = "(SELECT executor FROM fence_executor_v1 WHERE address = 'h2')";

// What the plain half of the triggers refuses as well.
const std::vector<std::string>& writes_of_a_thief() {
  static const std::vector<std::string> writes = {
      "UPDATE fence_shard_v1 SET owner = " + second,
      "UPDATE fence_shard_v1 SET writer = randomblob(16)",
      "UPDATE fence_shard_v1 SET owner = NULL",
      "UPDATE fence_shard_v1 SET epoch = epoch - 1",
      "UPDATE fence_shard_v1 SET epoch = 7",
      "UPDATE fence_shard_v1 SET epoch = 'x', seen = 'x'",
      "UPDATE fence_shard_v1 SET seen = -1",
      "UPDATE fence_shard_v1 SET shard = shard + 2",
      "UPDATE fence_shard_v1 SET space = 't'",
      "UPDATE OR REPLACE fence_shard_v1 SET shard = 0 WHERE shard = 1",
      "UPDATE OR REPLACE fence_shard_v1 SET rowid = 1 WHERE shard = 1",
      "DELETE FROM fence_shard_v1",
      "INSERT INTO fence_shard_v1 VALUES ('s', 2, -1, -1, NULL, NULL, NULL, 0, x'')",
      "INSERT INTO fence_shard_v1 VALUES ('t', 0, -1, -1, NULL, NULL, NULL, 0, x'')",
      "REPLACE INTO fence_shard_v1 SELECT space, shard, 9, 9, " + second +
          ", writer, NULL, since_ms, seal FROM fence_shard_v1 WHERE shard = 0",
      "REPLACE INTO fence_shard_v1 VALUES ('s', 0, -1, -1, NULL, NULL, NULL, 0, x'')",
      "UPDATE fence_executor_v1 SET executor = randomblob(16)",
      "UPDATE fence_executor_v1 SET writer = randomblob(16)",
      "UPDATE fence_executor_v1 SET address = 'h9'",
      "UPDATE fence_executor_v1 SET tenure = 'eternal'",
      "DELETE FROM fence_executor_v1",
      "DELETE FROM fence_executor_v1 WHERE address = 'h2'",
      "INSERT INTO fence_executor_v1 SELECT space, executor, writer, 'h3', 'ended', 0, 0, 0, seal"
      " FROM fence_executor_v1 WHERE address = 'h1'",
      "REPLACE INTO fence_executor_v1 SELECT space, executor, randomblob(16), address, tenure,"
      " deadline_ms, replacements, replaced_ms, seal FROM fence_executor_v1 WHERE address = 'h1'",
      "UPDATE fence_shard_space_v1 SET shards = 1",
      "UPDATE fence_shard_space_v1 SET incarnation = 0",
      "UPDATE fence_shard_space_v1 SET revision = revision - 1",
      "UPDATE fence_shard_space_v1 SET space = 't'",
      "DELETE FROM fence_shard_space_v1",
      "REPLACE INTO fence_shard_space_v1 SELECT space, 1, lease_ms, revoke_ms, incarnation,"
      " revision, due_ms, boot, seal FROM fence_shard_space_v1",
      "INSERT INTO fence_shard_space_v1 SELECT 't', 0, lease_ms, revoke_ms, incarnation, revision,"
      " due_ms, boot, seal FROM fence_shard_space_v1",
  };
  return writes;
}

// What needs the guard: without it only the seal tells.
const Rows writes_that_seals_tell = {
    "UPDATE fence_executor_v1 SET deadline_ms = 9223372036854775807",
    "UPDATE fence_shard_space_v1 SET lease_ms = 86400000",
    "UPDATE fence_shard_space_v1 SET due_ms = 9223372036854775807",
    "UPDATE fence_shard_v1 SET next = randomblob(16)",
};

TEST_F(ShardAttack, X_no_direct_write_is_taken) {
  expect_writes_refused(writes_of_a_thief(), writes_that_seals_tell);
  expect_no_blob("fence_shard_v1", "writer");
  expect_no_blob("fence_shard_v1", "owner");
  expect_no_blob("fence_executor_v1", "writer");
  expect_no_blob("fence_shard_space_v1", "boot");
  expect_usual();
}

TEST_F(ShardAttack, X_what_a_stub_lets_pass_is_noticed_by_its_seal) {
  for (const std::string& sql : writes_that_seals_tell) {
    SCOPED_TRACE(sql);
    const std::string copy = directory.file("copy.db");
    std::filesystem::copy_file(path, copy, std::filesystem::copy_options::overwrite_existing);
    {
      Database thief(copy, Setup::plain);
      stub_guard(thief);
      ASSERT_OK(thief, sql);
    }
    Database db(copy, Setup::loaded);
    EXPECT_REFUSED(db, renew(1), "ZF019", plain_error);
    EXPECT_REFUSED(db, register_executor(3), "ZF019", plain_error);
    EXPECT_NE(errors(db), Rows{});
  }
  expect_usual();
}

// A copy has the same seals; but Fence works on main alone.
TEST_F(ShardAttack, X_an_attached_copy_gives_nothing) {
  const std::string copy = directory.file("copy.db");
  std::filesystem::copy_file(path, copy);
  Database db(path, Setup::loaded);
  ASSERT_OK(db, "ATTACH '" + copy + "' AS copy");
  ASSERT_OK(db, register_executor(3));
  EXPECT_EQ(db.value("SELECT count(*) FROM copy.fence_executor_v1"), "2");
  for (const std::string& sql :
       {std::string("UPDATE copy.fence_shard_v1 SET owner = NULL"),
        std::string("INSERT INTO main.fence_executor_v1 SELECT * FROM copy.fence_executor_v1"),
        std::string("REPLACE INTO main.fence_shard_v1 SELECT * FROM copy.fence_shard_v1")}) {
    EXPECT_NE(attempt(db, sql).result.rc, SQLITE_OK) << sql;
  }
  EXPECT_EQ(errors(db), Rows{});
}

TEST_F(ShardAttack, X_a_table_by_shard_in_an_attached_copy_takes_no_assertion) {
  {
    Database db(path, Setup::loaded);
    ASSERT_OK(db,
              "SELECT fence_namespace_set('m', 'required', 0, 's');"
              "CREATE TABLE job(id TEXT PRIMARY KEY, v INTEGER);"
              "INSERT INTO job VALUES ('a', 0);"
              "SELECT fence_protect('job', 'm', '[\"id\"]', NULL, 'shard')");
  }
  const std::string copy = directory.file("copy.db");
  std::filesystem::copy_file(path, copy);
  Database db(path, Setup::loaded);
  ASSERT_OK(db, "ATTACH '" + copy + "' AS copy");
  const std::string assert_both = "SELECT fence_assert_shard('s', 0, 0, " +
                                  quoted(process_uuid(1)) + "), fence_assert_shard('s', 1, 0, " +
                                  quoted(process_uuid(1)) + ");";
  ASSERT_OK(db, "BEGIN;" + assert_both);
  EXPECT_REFUSED(db, "UPDATE copy.job SET v = 1", "ZF012", plain_error);
  ASSERT_OK(db, "ROLLBACK; BEGIN;" + assert_both + "UPDATE job SET v = 1; COMMIT");
  EXPECT_EQ(db.value("SELECT v FROM copy.job"), "0");
}

TEST_F(ShardAttack, X_the_calls_are_not_made_from_a_schema) {
  Database thief(path, Setup::plain);
  ASSERT_OK(thief, "CREATE TABLE bait(x); CREATE TRIGGER trap AFTER INSERT ON bait BEGIN " +
                       deregister(1) + "; END");
  Database victim(path, Setup::loaded);
  const Result result = victim.exec("INSERT INTO bait VALUES (1)");
  EXPECT_NE(result.message.find("unsafe use of executor_deregister"), std::string::npos)
      << result.message;
  EXPECT_EQ(victim.value("SELECT count(*) FROM executors"), "2");
}

}  // namespace
}  // namespace fence::test
