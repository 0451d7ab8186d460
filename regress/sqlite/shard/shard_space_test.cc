// shard_space_create; files that know no shards.
#include "regress/sqlite/old_file.h"
#include "regress/sqlite/shard_calls.h"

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

// The files of the formats before that are kept.
class ShardsOfOldFile : public FileTest, public ::testing::WithParamInterface<const char*> {
 protected:
  void SetUp() override {
    std::filesystem::copy_file(std::string("regress/sqlite/fixtures/") + GetParam(), path);
  }
};
INSTANTIATE_TEST_SUITE_P(Format, ShardsOfOldFile, ::testing::Values("format-1.db", "format-2.db"),
                         [](const auto& parameter) {
                           return std::string("of_") + parameter.param[7];
                         });

TEST_P(ShardsOfOldFile, are_ZF012_before_its_upgrade_and_work_after_it) {
  Database db(path, Setup::loaded);
  const Rows before = db.rows("SELECT rowid, name, sql FROM sqlite_schema");
  const Rows control = db.rows("SELECT * FROM fence_control_v1");
  const std::string found = findings(db).front();
  for (const std::string& call :
       {create_space(8), register_executor(1), renew(1), release(1, "[]"), deregister(1),
        std::string("SELECT shard_rebalance('s')"), std::string("SELECT shard_of('s', 'k')"),
        std::string("SELECT fence_namespace_set('orders', 'required', 0, 's')")}) {
    const Result result = db.exec(call);
    EXPECT_TRUE(refused(result, "ZF012", plain_error, "ZF012")) << call;
    EXPECT_NE(result.message.find("hint: run SELECT fence_install()"), std::string::npos) << call;
  }
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, "SELECT fence_assert_shard('s', 0, 0, " + quoted(writer_a) + ")", "ZF012",
                 plain_error);
  ASSERT_OK(db, "COMMIT");
  EXPECT_EQ(db.rows("SELECT rowid, name, sql FROM sqlite_schema"), before);
  EXPECT_EQ(db.rows("SELECT * FROM fence_control_v1"), control);

  EXPECT_EQ(db.value("SELECT fence_install()"), "7");
  EXPECT_EQ(errors(db), Rows{});
  EXPECT_EQ(findings(db).front(), found);
  ASSERT_OK(db, create_space(8) + ";" + register_executor(1));
  EXPECT_OK(db, "SELECT fence_namespace_set('fresh', 'required', 0, 's')");
  EXPECT_OK(db, "SELECT oplog_metadata_upsert('fresh', 'k', 0, " + quoted(process_uuid(1)) + ")");
  EXPECT_OK(db, "SELECT fenced_append('orders', 'o-1', 7, " + quoted(writer_a) + ", 111, 'x')");
  EXPECT_EQ(errors(db), Rows{});
}

class FileOfFormat2 : public FileTest {
 protected:
  void SetUp() override { std::filesystem::copy_file("regress/sqlite/fixtures/format-2.db", path); }
  static Rows rows_of(Database& db) {
    Rows all;
    for (const char* table :
         {"fence_setting_v1", "fence_namespace_v1", "fence_meta_v1", "fence_oplog_v1",
          "fence_value_v1", "fence_protected_v1", "job", "leader", "part", "account"}) {
      const Rows rows = db.rows(std::string("SELECT rowid, * FROM ") + table);
      all.insert(all.end(), rows.begin(), rows.end());
    }
    return all;
  }
};

TEST_F(FileOfFormat2, keeps_its_protected_tables) {
  Database db(path, Setup::loaded);
  EXPECT_EQ(format_of(db), "2");
  EXPECT_EQ(errors(db), Rows{});
  const auto use_tables = [&] {
    EXPECT_REFUSED(db, "UPDATE job SET v = v + 1 WHERE id = 'o-1'", "ZF005", auth);
    EXPECT_OK(db, "BEGIN; SELECT fence_assert('orders', 'o-1', 7, " + quoted(writer_a) +
                      "); UPDATE job SET v = v + 1 WHERE id = 'o-1'; UPDATE leader SET v = v + 1;"
                      " COMMIT");
  };
  use_tables();
  const Rows rows = rows_of(db);
  EXPECT_EQ(db.value("SELECT fence_install()"), "7");
  EXPECT_EQ(rows_of(db), rows);
  EXPECT_EQ(errors(db), Rows{});
  use_tables();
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
