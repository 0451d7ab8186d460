// fence_verify names what was changed of shard spaces.
#include "regress/sqlite/shard_calls.h"

namespace fence::test {
namespace {

const std::string changed = "|is corrupt or was modified outside Fence|s|NULL|";

// Executor 1 owns all shards of 's', executor 2 is to have some.
class ShardVerify : public ShardSpaceTest {
 protected:
  void SetUp() override {
    ShardSpaceTest::SetUp();
    ASSERT_OK(db, register_executor(1) + ";" + register_executor(2));
    ASSERT_OK(db, "SELECT shard_rebalance('s')");
    ASSERT_EQ(errors(db), Rows{});
  }
  void expect(const std::string& change, const Rows& rows) {
    const std::string copy = directory.file("copy.db");
    std::filesystem::copy_file(path, copy, std::filesystem::copy_options::overwrite_existing);
    edit(copy, change);
    Database tampered(copy, Setup::loaded);
    EXPECT_EQ(errors(tampered), sorted(rows)) << change;
  }
};

TEST_F(ShardVerify, names_a_changed_shard) {
  for (const char* change :
       {"epoch = epoch + 1, seen = seen + 1", "seen = 7", "since_ms = 1", "writer = zeroblob(16)",
        "next = x'00'", "seal = randomblob(16)", "epoch = 'x'", "owner = NULL"}) {
    expect(std::string("UPDATE fence_shard_v1 SET ") + change + " WHERE shard = 3",
           {"error|shard" + changed + "3"});
  }
}

TEST_F(ShardVerify, names_a_changed_lease_and_space) {
  for (const char* change : {"deadline_ms = 0", "address = ''", "tenure = 'x'", "replacements = -1",
                             "writer = randomblob(16)"}) {
    expect(std::string("UPDATE fence_executor_v1 SET ") + change + " WHERE address = 'h2'",
           {"error|executor" + changed + "NULL"});
  }
  for (const char* change : {"lease_ms = 99", "lease_ms = 61000", "revoke_ms = -1",
                             "boot = randomblob(16)", "due_ms = 'x'", "revision = 99"}) {
    expect(std::string("UPDATE fence_shard_space_v1 SET ") + change,
           {"error|shard space" + changed + "NULL"});
  }
}

TEST_F(ShardVerify, names_what_does_not_belong_together) {
  expect("DELETE FROM fence_shard_v1 WHERE shard = 7",
         {"error|shard space|shard rows do not match its number of shards|s|NULL|NULL"});
  const std::string lost = "|refers to a shard space or executor that does not exist|s|NULL|";
  Rows of_second;
  for (int shard = 0; shard < 4; ++shard) {
    of_second.push_back("error|shard" + lost + std::to_string(shard));
  }
  expect("DELETE FROM fence_executor_v1 WHERE address = 'h2'", of_second);
  Rows of_all = {"error|executor|belongs to a shard space that does not exist|s|NULL|NULL",
                 "error|executor|belongs to a shard space that does not exist|s|NULL|NULL"};
  for (int shard = 0; shard < 8; ++shard) {
    of_all.push_back("error|shard" + lost + std::to_string(shard));
  }
  expect("DELETE FROM fence_shard_space_v1", of_all);
}

TEST_F(ShardVerify, of_one_namespace_looks_at_no_space) {
  edit(path, "UPDATE fence_shard_v1 SET seen = 7 WHERE shard = 3");
  Database tampered(path, Setup::loaded);
  EXPECT_EQ(findings(tampered, "'n'"), Rows{});
  EXPECT_EQ(findings(tampered).size(), 1U);
}

TEST_F(ShardVerify, says_that_a_table_cannot_be_read) {
  Database vandal(path, Setup::plain);
  ASSERT_OK(vandal, "ALTER TABLE fence_shard_v1 RENAME COLUMN seen TO saw");
  const Rows found = errors(db);
  EXPECT_NE(std::find(found.begin(), found.end(),
                      "error|table fence_shard_v1|cannot be read as a Fence table|NULL|NULL|NULL"),
            found.end());
}

}  // namespace
}  // namespace fence::test
