// An upgrade that SQLite cannot go through with leaves the file of format 1 as it was.
#include "regress/sqlite/failing_memory.h"
#include "regress/sqlite/old_file.h"

namespace fence::test {
namespace {

const char upgrade[] = "SELECT fence_install()";

class StoppedUpgrade : public OldFile {
 protected:
  // What is there afterwards is the one or the other, whole. Was it upgraded?
  bool is_upgraded(bool answered) {
    Database db(path, Setup::loaded);
    const bool upgraded = format_of(db) == "7";
    EXPECT_TRUE(upgraded || !answered);
    if (upgraded) {
      EXPECT_EQ(findings(db), old_findings);
    } else {
      EXPECT_EQ(schema_of(path), schema);
    }
    EXPECT_EQ(old_rows(path), rows);
    return upgraded;
  }

  const Rows schema = schema_of("regress/sqlite/fixtures/format-1.db");
  const Rows rows = old_rows(std::string("regress/sqlite/fixtures/format-1.db"));
};

TEST_F(StoppedUpgrade, by_a_full_disk_changes_nothing) {
  int full = 0;
  for (bool upgraded = false; !upgraded && full < 100; ++full) {
    SCOPED_TRACE(full);
    copy_of_old_file(path);
    Result result;
    {
      Database db(path, Setup::loaded);
      const int pages = std::stoi(db.value("PRAGMA page_count"));
      ASSERT_OK(db, "PRAGMA max_page_count = " + std::to_string(pages + full));
      result = db.exec(upgrade);
      EXPECT_TRUE(db.autocommit());
      EXPECT_TRUE(result.ok() || result.rc == SQLITE_FULL) << result.message;
    }
    upgraded = is_upgraded(result.ok());
    EXPECT_EQ(upgraded, result.ok());
  }
  EXPECT_GT(full, 2) << "it needs pages";
}

// Memory that runs out once, or for good, after so many allocations of the call.
class MemoryAtUpgrade : public StoppedUpgrade, public ::testing::WithParamInterface<bool> {
 protected:
  // On a copy of the old file, or on none. Did it run out?
  bool run_out(int after, bool old) {
    SCOPED_TRACE(after);
    std::filesystem::remove(path);
    if (old) {
      copy_of_old_file(path);
    }
    Database db(path, Setup::loaded);
    memory.fail_after(after, GetParam());
    const Result result = db.exec(upgrade);
    const bool failed = memory.failed();
    memory.stop();
    EXPECT_TRUE(db.autocommit()) << "no transaction stays open";
    EXPECT_TRUE(result.ok() || result.message.find("ZF0") == std::string::npos) << result.message;
    EXPECT_EQ(db.value(upgrade), "7") << "it can be repeated on the same connection";
    EXPECT_EQ(findings(db), old ? old_findings : Rows());
    if (old) {
      EXPECT_EQ(old_rows(db), rows);
    }
    return failed;
  }

  // The number of allocations at which it no longer runs out.
  int allocations(bool old) {
    int enough = 1 << 17;
    for (int step = enough / 2; step > 0; step /= 2) {
      enough -= run_out(enough - step, old) ? 0 : step;
    }
    return enough;
  }

  FailingMemory memory;
};

INSTANTIATE_TEST_SUITE_P(Memory, MemoryAtUpgrade, ::testing::Bool(), [](const auto& parameter) {
  return parameter.param ? "for_good" : "once";
});

// marks: long
TEST_P(MemoryAtUpgrade, that_runs_out_is_that_error_and_leaves_no_transaction_open) {
  for (const bool old : {true, false}) {
    SCOPED_TRACE(old ? "old" : "new");
    const int enough = allocations(old);
    EXPECT_GT(enough, 1000);
    for (int after = 0; after < enough; after += 1 + after / 4) {
      EXPECT_TRUE(run_out(after, old));
    }
    for (int after = enough - 15; after < enough; ++after) {
      EXPECT_TRUE(run_out(after, old)) << "at its end, too";
    }
  }
}

}  // namespace
}  // namespace fence::test
