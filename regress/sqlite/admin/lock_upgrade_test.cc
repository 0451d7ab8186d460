// Files of earlier formats know no record locks until fence_install() has brought them to this one;
// what they hold stays.
#include "regress/sqlite/lock_calls.h"
#include "regress/sqlite/old_file.h"

namespace fence::test {
namespace {

class LocksOfOldFile : public FileTest, public ::testing::WithParamInterface<const char*> {
 protected:
  void SetUp() override {
    std::filesystem::copy_file(std::string("regress/sqlite/fixtures/") + GetParam(), path);
  }
};
INSTANTIATE_TEST_SUITE_P(Format, LocksOfOldFile,
                         ::testing::Values("format-1.db", "format-2.db", "format-3.db"),
                         [](const auto& parameter) {
                           return std::string("of_") + parameter.param[7];
                         });

TEST_P(LocksOfOldFile, are_ZF012_before_its_upgrade_and_work_after_it) {
  Database db(path, Setup::loaded);
  const std::string holder = quoted(holder_uuid('a'));
  const Rows before = db.rows("SELECT rowid, name, sql FROM sqlite_schema");
  for (const std::string& call :
       {grant('a'), renew_lock('a', "x"), release_lock('a', "x"), recall(),
        "SELECT delegation_renew_all(" + holder + ", 1000)",
        "SELECT delegation_release_all(" + holder + ")",
        "SELECT * FROM delegation_pending(" + holder + ")",
        std::string("SELECT delegation_scope_set('s', 'external')"),
        std::string("SELECT home_of('s', 'k')"), std::string("SELECT membership_current()"),
        std::string("SELECT membership_install(2, '[]')"),
        std::string("SELECT membership_drain_status()"),
        std::string(
            "SELECT fence_protect('account', 'orders', '[\"owner\"]', NULL, 'delegation')")}) {
    const Result result = db.exec(call);
    EXPECT_TRUE(refused(result, "ZF012", plain_error, "ZF012")) << call;
    EXPECT_NE(result.message.find("hint: run SELECT fence_install()"), std::string::npos) << call;
  }
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_lock('a', "x"), "ZF012", plain_error);
  ASSERT_OK(db, "COMMIT");
  EXPECT_EQ(db.rows("SELECT rowid, name, sql FROM sqlite_schema"), before);
  EXPECT_OK(db, "SELECT fence_purge('orders', 0)") << "which has no waits to end there";

  EXPECT_EQ(db.value("SELECT fence_install()"), "7");
  EXPECT_EQ(errors(db), Rows{});
  EXPECT_OK(db, grant('a'));
  EXPECT_EQ(db.value("SELECT count(*) FROM delegations"), "1");
  EXPECT_OK(db, "SELECT fenced_append('orders', 'o-1', 7, " + quoted(writer_a) + ", 111, 'x')");
}

class FileOfFormat3 : public FileTest {
 protected:
  void SetUp() override { std::filesystem::copy_file("regress/sqlite/fixtures/format-3.db", path); }
};

TEST_F(FileOfFormat3, keeps_its_shards) {
  Database db(path, Setup::loaded);
  EXPECT_EQ(format_of(db), "3");
  EXPECT_EQ(errors(db), Rows{});
  const auto rows_of = [&] {
    Rows all;
    for (const char* table :
         {"fence_shard_space_v1", "fence_shard_v1", "fence_executor_v1", "fence_namespace_v1",
          "fence_protected_v1", "fence_meta_v1", "task"}) {
      const Rows rows = db.rows(std::string("SELECT rowid, * FROM ") + table);
      EXPECT_FALSE(rows.empty() && std::string(table) != "task") << table;
      all.insert(all.end(), rows.begin(), rows.end());
    }
    return all;
  };
  const Rows rows = rows_of();
  EXPECT_EQ(db.value("SELECT fence_install()"), "7");
  EXPECT_EQ(rows_of(), rows);
  EXPECT_EQ(errors(db), Rows{});
  EXPECT_REFUSED(db, "INSERT INTO task VALUES ('t', 1)", "ZF005", auth);
  EXPECT_OK(db, "SELECT shard_rebalance('fleet')");
}

}  // namespace
}  // namespace fence::test
