// The life of a home: a token never comes back, whatever became of the machine or the file, and
// what counts outside the database is waited out. R-numbers are those of the scenarios.
#include "regress/sqlite/counting_vfs.h"
#include "regress/sqlite/lock_calls.h"

namespace fence::test {
namespace {

class HomeLife : public LockTest {
 protected:
  // The same file in another place: another home, for all that can be known.
  std::string copy() {
    const std::string name = directory.file("copy" + std::to_string(copies++) + ".db");
    std::filesystem::copy_file(path, name);
    return name;
  }
  static std::string granted(Database& on, const std::string& call) {
    return outcome(on, "SELECT json_extract((" + call + "), '$.token')");
  }
  static std::string incarnation(const std::string& token) { return token.substr(17, 16); }

  int copies = 0;
};

TEST_F(HomeLife, R42_tokens_of_a_later_life_are_greater_and_earlier_ones_are_refused) {
  const std::string before = token(grant('a'));
  Database other(copy(), Setup::loaded);
  EXPECT_EQ(outcome(other, renew_lock('a', before)), "ZF008");
  ASSERT_OK(other, "BEGIN");
  EXPECT_REFUSED(other, assert_lock('a', before), "ZF008", auth);
  ASSERT_OK(other, "ROLLBACK");
  const std::string after = granted(other, grant('b', "l"));
  EXPECT_GT(incarnation(after), incarnation(before));
  EXPECT_EQ(outcome(other, release_lock('a', before)), "0");
  EXPECT_EQ(outcome(other, "SELECT json_extract((" + grant('b') + "), '$.recovery')"), "1")
      << "nobody waits for a holder of an earlier life";
  EXPECT_EQ(outcome(other, "SELECT json_extract((" + grant('b', "new") + "), '$.recovery')"), "1")
      << "of what was lost nobody knows";
  EXPECT_EQ(incarnation(granted(other, grant('b'))), incarnation(after)) << "one life, one number";
  EXPECT_EQ(errors(other), Rows{});
  EXPECT_EQ(incarnation(token(grant('a'))), incarnation(before)) << "the file itself lives on";
}

TEST_F(HomeLife, an_older_copy_does_not_repeat_a_life) {
  const std::string bare = copy();
  Database first(bare, Setup::loaded);
  const std::string one = granted(first, grant('a'));
  Database second(copy(), Setup::loaded);
  EXPECT_NE(incarnation(granted(second, grant('a'))), incarnation(one))
      << "both were taken before any grant, and the clock tells them apart";
}

TEST_F(HomeLife, ends_when_an_older_state_is_written_into_the_open_file) {
  token(grant('a'));
  const std::string backup = copy();
  const std::string last = token(grant('b', "l"));
  {
    Database from(backup, Setup::plain);
    Database to(path, Setup::plain);
    sqlite3_backup* all = sqlite3_backup_init(to.get(), "main", from.get(), "main");
    ASSERT_NE(all, nullptr);
    EXPECT_EQ(sqlite3_backup_step(all, -1), SQLITE_DONE);
    ASSERT_EQ(sqlite3_backup_finish(all), SQLITE_OK);
  }
  const std::string next = token(grant('b', "l"));
  EXPECT_GT(next, last) << "or it would be granted twice";
  EXPECT_GT(incarnation(next), incarnation(last));
  EXPECT_EQ(incarnation(token(grant('a'))), incarnation(next));
}

TEST_F(HomeLife, ends_when_a_backup_takes_the_place_of_the_file) {
  const std::string file = copy();
  const auto grant_there = [&](const std::string& key) {
    Database on(file, Setup::loaded);
    return granted(on, grant('a', key));
  };
  const std::string first = grant_there("k");
  const std::string backup = directory.file("backup.db");
  std::filesystem::copy_file(file, backup);
  const std::string last = grant_there("l");
  std::filesystem::remove(file);
  std::filesystem::copy_file(backup, file);  // most file systems give it the same number
  const std::string next = grant_there("m");
  EXPECT_GT(incarnation(next), incarnation(last)) << "or the token would be granted twice";
  Database on(file, Setup::loaded);
  EXPECT_EQ(outcome(on, renew_lock('a', first)), "ZF008");
}

TEST_F(HomeLife, views_show_what_counts_in_this_file) {
  ASSERT_OK(db, grant('a'));
  const std::string all = "SELECT count(*) FROM delegations";
  Database other(copy(), Setup::loaded);
  EXPECT_EQ(other.value(all), "0") << "of the file that it was copied from";
  ASSERT_OK(other, grant('a') + ";" + grant('a', "l"));
  EXPECT_EQ(other.value(all), "2");
  ASSERT_OK(db, "ATTACH " + quoted(directory.file("copy0.db")) + " AS other");
  EXPECT_EQ(db.value(all), "1");
  EXPECT_EQ(db.value("SELECT count(*) FROM other.delegations"), "2");
}

TEST_F(HomeLife, goes_on_when_the_file_is_opened_again) {
  const std::string before = token(grant('a'));
  Database again(path, Setup::loaded);
  EXPECT_EQ(incarnation(granted(again, grant('b', "l"))), incarnation(before));
  EXPECT_EQ(outcome(again, "SELECT json_extract((" + renew_lock('a', before) + "), '$.home')"),
            "local");
  ASSERT_OK(again, "VACUUM");
  EXPECT_EQ(incarnation(token(grant('a'))), incarnation(before));
}

TEST_F(HomeLife, R48_R49_what_counts_outside_is_waited_out) {
  ASSERT_OK(db, "SELECT delegation_scope_set('s', 'external')");
  EXPECT_OK(db, grant('a', "k", 20000)) << "the first life has nothing to wait for";
  EXPECT_OK(db, grant('a', "l", 10000));
  EXPECT_EQ(db.value("SELECT longest_ms FROM fence_scope_v1"), "20000");
  Database other(copy(), Setup::loaded);
  const Result refusal = other.exec(grant('b', "new", 30000, "30000"));
  EXPECT_TRUE(refused(refusal, "ZF017", plain_error, "ZF017")) << "at once, whatever wait_ms says";
  EXPECT_EQ(outcome(other,
                    "SELECT 0 + json_extract(membership_drain_status(), '$.remaining_ms')"
                    " BETWEEN 10000 AND 20200"),
            "1");
  EXPECT_EQ(outcome(other, "SELECT json_extract((SELECT delegation_grant('free', 'k', " +
                               quoted(holder_uuid('b')) + ", 1000, 0)), '$.home')"),
            "local")
      << "other scopes do not wait";
  clock_ahead_ms += 15000;
  EXPECT_EQ(outcome(other, grant('b', "new")), "ZF017");
  clock_ahead_ms += 5200;
  EXPECT_OK(other, grant('b', "new", 300000));
  EXPECT_OK(other, grant('b', "next", 1000)) << "a lease of this life is no reason to wait";
  clock_ahead_ms += 1000;
  Database third(directory.file("copy0.db"), Setup::loaded);
  EXPECT_OK(third, grant('a', "more")) << "the same life";
}

TEST_F(HomeLife, what_a_home_has_to_wait_out_before_it_leaves_passes_without_a_grant) {
  ASSERT_OK(db, "SELECT delegation_scope_set('s', 'external');" + grant('a', "k", 20000));
  Database other(copy(), Setup::loaded);
  ASSERT_OK(other, "SELECT membership_stage(2, '[\"local\"]')");
  const auto left = [&] {
    return outcome(other,
                   "SELECT json_extract(value, '$.waiting_for') || ' ' ||"
                   " json_extract(value, '$.remaining_ms')"
                   " FROM (SELECT membership_drain_status() AS value)");
  };
  EXPECT_EQ(left(), "quarantine 20200");
  clock_ahead_ms += 20000;
  EXPECT_EQ(left(), "quarantine 200");
  clock_ahead_ms += 200;
  EXPECT_EQ(outcome(other, "SELECT json_extract(membership_drain_status(), '$.complete')"), "1");
}

TEST_F(HomeLife, scope_that_becomes_external_counts_what_is_live) {
  ASSERT_OK(db, grant('a', "k", 20000));
  clock_ahead_ms += 5000;
  ASSERT_OK(db, "SELECT delegation_scope_set('s', 'external')");
  EXPECT_EQ(db.value("SELECT longest_ms BETWEEN 10000 AND 15000 FROM fence_scope_v1"), "1");
  EXPECT_OK(db, renew_lock('a', db.value("SELECT token FROM delegations"), 40000));
  EXPECT_EQ(db.value("SELECT longest_ms FROM fence_scope_v1"), "40000") << "a renewal counts, too";
  EXPECT_OK(db, "SELECT delegation_renew_all(" + quoted(holder_uuid('a')) + ", 50000)");
  EXPECT_EQ(db.value("SELECT longest_ms FROM fence_scope_v1"), "50000");
  ASSERT_OK(db, "SELECT delegation_scope_set('s')");
  EXPECT_EQ(db.value("SELECT effects, longest_ms FROM fence_scope_v1"), "database|0");
  Database other(copy(), Setup::loaded);
  EXPECT_OK(other, grant('b'));
}

TEST_F(HomeLife, R38_the_wall_clock_changes_nothing) {
  const std::string before = token(grant('a'));
  for (const int64_t ahead : {3600, -3600, -2000000000}) {
    wall_clock_ahead_s = ahead;
    EXPECT_EQ(held(), "k=a");
    EXPECT_EQ(outcome(grant('b')), "ZF016");
    EXPECT_EQ(incarnation(token(grant('a'))), incarnation(before));
  }
  Database other(copy(), Setup::loaded);
  EXPECT_GT(incarnation(granted(other, grant('a'))), incarnation(before))
      << "a life that begins in 1970 is a later one all the same";
  wall_clock_ahead_s = 0;
}

// Counts flushes.
class LockFlushes : public FileTest {
 protected:
  CountingVfs vfs;
  Database db{path, Setup::installed, Database::usual_flags, CountingVfs::name()};
};

TEST_F(LockFlushes, R7_none_is_waited_for_in_WAL_mode) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL; CREATE TABLE note(text)");
  vfs.reset();
  ASSERT_OK(db, grant('a'));
  EXPECT_GE(vfs.syncs(), 1) << "the life is flushed before its first grant";
  vfs.reset();
  for (int i = 0; i < 200; ++i) {
    ASSERT_OK(db, grant('a', "k" + std::to_string(i)));
  }
  ASSERT_OK(db, "SELECT delegation_renew_all(" + quoted(holder_uuid('a')) + ", 30000)");
  ASSERT_OK(db, recall("k1"));
  ASSERT_OK(db, "SELECT delegation_release_all(" + quoted(holder_uuid('a')) + ")");
  EXPECT_EQ(vfs.syncs(), 0);
  EXPECT_EQ(db.value("PRAGMA synchronous"), "2");
  EXPECT_EQ(db.value("PRAGMA wal_autocheckpoint"), "1000");
  ASSERT_OK(db, "INSERT INTO note VALUES ('flushed')");
  EXPECT_GE(vfs.syncs(), 1) << "the application's commits are as before";
  ASSERT_OK(db, "SELECT delegation_scope_set('s', 'external')");
  vfs.reset();
  ASSERT_OK(db, grant('a', "k1", 40000));
  EXPECT_GE(vfs.syncs(), 1) << "a longer lease than any before it is remembered";
  vfs.reset();
  ASSERT_OK(db, grant('a', "k1", 40000));
  EXPECT_EQ(vfs.syncs(), 0);
}

TEST_F(LockFlushes, other_journal_modes_flush_and_say_so) {
  const char asked[] = "SELECT json_extract(fence_capabilities(), '$.grant_flushes')";
  ASSERT_OK(db, "PRAGMA journal_mode = DELETE;" + grant('a'));
  EXPECT_EQ(db.value(asked), "1");
  vfs.reset();
  ASSERT_OK(db, grant('a'));
  EXPECT_GE(vfs.syncs(), 1);
  ASSERT_OK(db, "PRAGMA journal_mode = WAL");
  EXPECT_EQ(db.value(asked), "0");
}

TEST_F(LockFlushes, the_applications_own_hook_for_checkpoints_stays) {
  int called = 0;
  ASSERT_OK(db, "PRAGMA journal_mode = WAL");
  sqlite3_wal_hook(
      db.get(),
      [](void* count, sqlite3*, const char*, int) {
        ++*static_cast<int*>(count);
        return SQLITE_OK;
      },
      &called);
  ASSERT_OK(db, grant('a') + ";" + grant('a'));
  EXPECT_GE(called, 2);
  called = 0;
  ASSERT_OK(db, "CREATE TABLE note(text)");
  EXPECT_EQ(called, 1);
}

}  // namespace
}  // namespace fence::test
