// shard_space_create, and the views of shards.
#include "regress/sqlite/shard_calls.h"
#include "regress/sqlite/verified_file.h"

namespace fence::test {
namespace {

using ShardSpaceCalls = ShardSpaceTest;

TEST_F(ShardSpaceCalls, create_repeated_sets_the_times_and_keeps_the_number_of_shards) {
  EXPECT_OK(db, create_space(8, ", 100, 0"));
  EXPECT_EQ(db.value("SELECT shards, lease_ms, revoke_ms FROM fence_shard_space_v1"), "8|100|0");
  EXPECT_OK(db, create_space(8));
  EXPECT_EQ(db.value("SELECT shards, lease_ms, revoke_ms FROM fence_shard_space_v1"),
            "8|60000|5000");
  EXPECT_REFUSED(db, create_space(9), "ZF012", plain_error);
  EXPECT_EQ(db.value("SELECT shards FROM fence_shard_space_v1"), "8");
}

TEST_F(ShardSpaceCalls, views_can_be_read_under_untrusted_schema) {
  ASSERT_OK(db, "PRAGMA trusted_schema = 0");
  EXPECT_EQ(db.value("SELECT count(*) FROM shard_assignments"), "8");
  EXPECT_EQ(db.value("SELECT count(*) FROM executors"), "0");
}

// Job schedulers have one: a table with triggers and indexes, or a view.
TEST(ShardViews, leave_an_applications_executors_alone) {
  for (const char* made :
       {"CREATE TABLE Executors(id TEXT PRIMARY KEY); INSERT INTO executors VALUES (7);"
        "CREATE TRIGGER of_its_own AFTER INSERT ON executors BEGIN SELECT 1; END",
        "CREATE VIEW executors AS SELECT 7 AS id"}) {
    const TemporaryDirectory directory;
    const std::string path = directory.file("log.db");
    Database db(path, Setup::loaded);
    ASSERT_OK(db, made);
    EXPECT_EQ(db.value("SELECT fence_install()"), "7");
    EXPECT_OK(db, "SELECT shard_space_create('s', 1)");
    const std::string named =
        "SELECT object FROM fence_doctor WHERE object GLOB '*xecutors*' OR object GLOB '*its_own*'";
    EXPECT_EQ(db.rows(named), Rows{}) << made;
    EXPECT_EQ(errors(db), Rows{}) << made;
    {
      Database plain(path, Setup::plain);
      ASSERT_OK(plain, "DROP TRIGGER fence_shard_update");
    }
    EXPECT_OK(db, "SELECT fence_repair()");
    EXPECT_EQ(db.value("SELECT id FROM executors"), "7");
    ASSERT_OK(db, *made == 'C' && made[7] == 'T' ? "DROP TABLE executors" : "DROP VIEW executors");
    EXPECT_EQ(db.rows(named), Rows{"view executors"}) << "Fence's own is missing now";
    ASSERT_OK(db, "SELECT fence_repair()");
    EXPECT_EQ(db.rows("SELECT * FROM executors"), Rows{});
  }
}

}  // namespace
}  // namespace fence::test
