// A claim is on the disk when it returns, whatever PRAGMA synchronous says: one
// that a power cut takes back would let the old owner write again. Everything
// else keeps the application's setting.
#include <fstream>

#include "regress/sqlite/counting_vfs.h"
#include "regress/sqlite/failing_memory.h"
#include "regress/sqlite/lock_calls.h"

namespace fence::test {
namespace {

struct Level {
  const char* journal_mode;
  const char* synchronous;
};

class Durability : public FileTest, public ::testing::WithParamInterface<Level> {
 protected:
  void SetUp() override {
    ASSERT_OK(db, std::string("PRAGMA journal_mode = ") + GetParam().journal_mode);
    ASSERT_OK(db, claim("mine", 1, w1));
    ASSERT_OK(db, std::string("PRAGMA synchronous = ") + GetParam().synchronous);
    ASSERT_OK(db, "CREATE TABLE note(text)");
    level = db.value("PRAGMA synchronous");
    vfs.reset();
  }

  bool below_full() const { return level == "0" || level == "1"; }

  CountingVfs vfs;
  Database db{path, Setup::installed, Database::usual_flags, CountingVfs::name()};
  std::string level;
};

INSTANTIATE_TEST_SUITE_P(Level, Durability,
                         ::testing::Values(Level{"wal", "OFF"}, Level{"wal", "NORMAL"},
                                           Level{"wal", "FULL"}, Level{"wal", "EXTRA"},
                                           Level{"delete", "OFF"}, Level{"delete", "NORMAL"},
                                           Level{"delete", "FULL"}, Level{"truncate", "OFF"},
                                           Level{"truncate", "FULL"}, Level{"persist", "FULL"},
                                           Level{"persist", "OFF"}, Level{"persist", "NORMAL"}),
                         [](const auto& parameter) {
                           return std::string(parameter.param.journal_mode) + "_" +
                                  parameter.param.synchronous;
                         });

TEST_P(Durability, a_claim_is_flushed_when_it_returns) {
  const std::string claims[] = {
      claim("k", 1, w1),
      claim("k", 2, w2),
      "SELECT oplog_metadata_upsert_many('n', '[{\"key\":\"k\",\"epoch\":3},{\"key\":\"l\","
      "\"epoch\":3}]', " +
          quoted(w1) + ")",
      "SELECT try_oplog_metadata_upsert('n', 'k', 4, " + quoted(w1) + ")",
  };
  for (const std::string& statement : claims) {
    SCOPED_TRACE(statement);
    ASSERT_OK(db, "INSERT INTO note VALUES ('not flushed at OFF')");
    vfs.reset();
    EXPECT_OK(db, statement);
    EXPECT_GE(vfs.syncs(), 1);
    EXPECT_EQ(vfs.weak_syncs(), 0);
    EXPECT_EQ(vfs.unflushed(), "");
    EXPECT_EQ(db.value("PRAGMA synchronous"), level) << "the application's setting is back";
  }
}

// What they take away, or make room for, must not come back either.
TEST_P(Durability, calls_that_are_a_transaction_of_their_own_are_flushed_as_a_claim_is) {
  const std::string owner = quoted(w1) + ")";
  ASSERT_OK(db, claim("gone", 1, w1) + ";" + claim("staged", 1, w1) + ";" +
                    append("staged", 1, w1, 1, "x"));
  const std::string calls[] = {
      "SELECT fence_namespace_set('n', 'optional')",
      "SELECT fenced_delete('n', 'gone', 1, " + owner,
      "SELECT fenced_publish('n', 'mine', 1, " + quoted(w1) + ", 'n', 'staged', 1)",
      "SELECT fence_purge('n', 0)",
      "SELECT fence_sweep('n', 0, NULL)",
      "SELECT fence_reset('n', 'mine', 0)",
  };
  for (const std::string& statement : calls) {
    SCOPED_TRACE(statement);
    ASSERT_OK(db, "INSERT INTO note VALUES ('not flushed at OFF')");
    vfs.reset();
    EXPECT_OK(db, statement);
    EXPECT_GE(vfs.syncs(), 1);
    EXPECT_EQ(vfs.unflushed(), "");
    EXPECT_EQ(db.value("PRAGMA synchronous"), level) << "the application's setting is back";
  }
}

Rows ownership(Database& db) {
  return db.rows(
      "SELECT key, epoch, writer, deleted FROM oplog_status UNION ALL"
      " SELECT shard, epoch, hex(owner), hex(next) FROM fence_shard_v1 UNION ALL"
      " SELECT key, epoch, length_ms, 0 FROM fence_lease_v1 UNION ALL"
      " SELECT address, tenure, 0, 0 FROM fence_executor_v1");
}

Rows ownership_after_power_cut(const CountingVfs::Disk& disk) {
  const TemporaryDirectory directory;
  for (const auto& [name, bytes] : disk) {
    std::ofstream(directory.file(name), std::ios::binary) << bytes;
  }
  Database db(directory.file("fence.db"), Setup::loaded);
  EXPECT_EQ(db.value("PRAGMA integrity_check"), "ok");
  EXPECT_EQ(errors(db), Rows{});
  return ownership(db);
}

TEST_P(Durability, a_power_cut_undoes_no_answered_change_of_ownership) {
  ASSERT_OK(db, create_space(2));
  const std::string calls[] = {
      claim("mine", 2, w2), "SELECT fenced_delete('n', 'mine', 2, " + quoted(w2) + ")",
      register_executor(1), register_executor(2),
      release(1, "[0, 1]"), deregister(2)};
  for (const std::string& call : calls) {
    SCOPED_TRACE(call);
    const Rows before = ownership(db);
    vfs.reset();
    ASSERT_OK(db, call);
    const Rows after = ownership(db);
    ASSERT_NE(after, before);
    EXPECT_EQ(ownership_after_power_cut(vfs.disk()), after);
    ASSERT_OK(db, "INSERT INTO note VALUES ('at the level of the application')");
    bool done = false;
    for (const CountingVfs::Disk& disk : vfs.disks()) {
      const Rows found = ownership_after_power_cut(disk);
      done = done || found == after;
      EXPECT_EQ(found, done ? after : before);
    }
  }
}

TEST_P(Durability, a_power_cut_undoes_no_lease_and_no_committed_claim_of_a_transaction) {
  const std::string owner = "('n', 'mine', 1, " + quoted(w1);
  const std::string calls[] = {
      "SELECT fence_acquire('n', 'k')",
      "SELECT fence_renew" + owner + ")",
      "BEGIN; SELECT fence_renew" + owner + ", 60000); COMMIT",
      "SAVEPOINT a; SELECT fence_release" + owner + "); RELEASE a",
      "BEGIN; INSERT INTO note VALUES (1);" + claim("mine", 2, w2) + "; COMMIT",
      "SELECT fence_release('n', 'mine', 2, " + quoted(w2) + ")",
      "INSERT INTO note " + claim("mine", 3, w1),
      "BEGIN; SELECT fenced_delete('n', 'mine', 3, " + quoted(w1) + "); COMMIT",
      "BEGIN; SELECT fence_acquire('n', 'mine'); COMMIT"};
  for (const std::string& call : calls) {
    SCOPED_TRACE(call);
    const Rows before = ownership(db);
    ASSERT_OK(db, call);
    ASSERT_NE(ownership(db), before);
    EXPECT_EQ(ownership_after_power_cut(vfs.disk()), ownership(db));
    EXPECT_EQ(db.value("PRAGMA synchronous"), level);
  }
}

TEST_P(Durability, the_mark_of_a_finished_job_is_flushed_as_a_claim_is) {
  int job = 0;
  for (const bool joined : {false, true}) {
    const std::string key = "('n', 'job" + std::to_string(++job) + "', ";
    const std::string run =
        db.value("SELECT json_extract(fence_once" + key + quoted(w1) + ", 1), '$.run')");
    const std::string call =
        "SELECT fence_finish" + key + "1, " + quoted(w1) + ", " + quoted(run) + ")";
    vfs.reset();
    ASSERT_OK(db, joined ? "BEGIN;" + call + "; COMMIT" : call);
    EXPECT_GE(vfs.syncs(), 1);
    EXPECT_EQ(vfs.unflushed(), "");
    EXPECT_EQ(db.value("PRAGMA synchronous"), level);
  }
}

TEST_P(Durability, a_change_of_protection_is_flushed_as_a_claim_is) {
  for (const std::string call :
       {"SELECT fence_protect('note', 'n', '[]', 'k')",
        "DROP TRIGGER fence_p_note_update; SELECT fence_repair()",
        "SELECT fence_protect_mode('note', 'warn')",
        "SELECT fence_protect_columns('note', '[]', 'anyone')", "SELECT fence_unprotect('note')"}) {
    for (const std::string& statement : {"BEGIN;" + call + "; COMMIT", call}) {
      SCOPED_TRACE(statement);
      vfs.reset();
      ASSERT_OK(db, statement);
      EXPECT_GE(vfs.syncs(), 1);
      EXPECT_EQ(vfs.unflushed(), "");
      EXPECT_EQ(db.value("PRAGMA synchronous"), level);
      ASSERT_OK(db, "SELECT fence_protect('note', 'n', '[]', 'k')");
    }
  }
}

TEST_P(Durability, a_repeated_claim_flushes_what_a_killed_process_did_not) {
  vfs.skips_syncs = true;
  ASSERT_OK(db, claim("mine", 2, w2));
  vfs.skips_syncs = false;
  ASSERT_NE(ownership_after_power_cut(vfs.disk()), ownership(db));
  ASSERT_OK(db, claim("mine", 2, w2));
  EXPECT_EQ(ownership_after_power_cut(vfs.disk()), ownership(db));
}

int cancel_once(void* steps_left) { return --*static_cast<int*>(steps_left) == 0 ? 1 : 0; }

// A progress handler that cancels one of Fence's own steps fails the claim. Should
// the claim succeed in spite of it, it is as good as any other.
// marks: long
TEST_P(Durability, a_claim_that_was_disturbed_is_flushed_if_it_succeeds) {
  int steps = 0;
  for (int left = 0; left <= 0 && steps < 1000; ++steps) {
    SCOPED_TRACE(steps);
    ASSERT_OK(db, "INSERT INTO note VALUES ('not flushed at OFF')");
    left = steps + 1;
    sqlite3_progress_handler(db.get(), 1, cancel_once, &left);
    const Result result = db.exec(claim("k", steps, w1));
    sqlite3_progress_handler(db.get(), 0, nullptr, nullptr);
    if (result.ok()) {
      ASSERT_EQ(vfs.unflushed(), "");
    }
    ASSERT_EQ(db.value("PRAGMA synchronous"), level);
  }
  EXPECT_GT(steps, 50) << "it was disturbed at many points";
  EXPECT_LT(steps, 1000) << "and came through in the end";
}

TEST_P(Durability, a_claim_that_fails_leaves_the_setting_alone_too) {
  EXPECT_REFUSED(db, claim("mine", 0, w1), "ZF001", auth);
  EXPECT_EQ(db.value("PRAGMA synchronous"), level);
  EXPECT_REFUSED(db, claim("mine", 1, w2), "ZF002", auth);
  EXPECT_EQ(db.value("PRAGMA synchronous"), level);
  EXPECT_OK(db, "SELECT try_oplog_metadata_upsert('n', 'mine', 0, " + quoted(w1) + ")");
  EXPECT_EQ(db.value("PRAGMA synchronous"), level);
  ASSERT_OK(db, "BEGIN");
  EXPECT_OK(db, claim("mine", 2, w1));
  ASSERT_OK(db, "ROLLBACK");
  EXPECT_EQ(db.value("PRAGMA synchronous"), level);
  Database other(path);
  ASSERT_OK(other, "BEGIN IMMEDIATE");
  EXPECT_EQ(db.exec(claim("mine", 2, w1)).rc, SQLITE_BUSY);
  EXPECT_EQ(db.value("PRAGMA synchronous"), level);
  ASSERT_OK(other, "ROLLBACK");
}

// An authorizer of the application that allows a number of statements, then none.
int allow_some(void* left, int action, const char*, const char* value, const char*, const char*) {
  const bool sets = action == SQLITE_PRAGMA && value != nullptr;
  return !sets || --*static_cast<int*>(left) >= 0 ? SQLITE_OK : SQLITE_DENY;
}

TEST_P(Durability, the_setting_comes_back_with_the_next_call_where_it_could_not_at_once) {
  const std::string calls[] = {claim("k", 1, w1), grant('a')};
  for (const std::string& call : calls) {
    ASSERT_OK(db, call);  // a home begins its life flushed
    int left = 1;
    sqlite3_set_authorizer(db.get(), allow_some, &left);
    EXPECT_OK(db, call);
    sqlite3_set_authorizer(db.get(), nullptr, nullptr);
    ASSERT_OK(db, "SELECT fence_config('max_waiters')");
    EXPECT_EQ(db.value("PRAGMA synchronous"), level);
    left = 1;
    sqlite3_set_authorizer(db.get(), allow_some, &left);
    EXPECT_OK(db, call);
    sqlite3_set_authorizer(db.get(), nullptr, nullptr);
    const std::string other = std::string(GetParam().journal_mode) == "delete" ? "2" : "3";
    ASSERT_OK(db, "PRAGMA synchronous = " + other + "; SELECT fence_config('max_waiters')");
    EXPECT_EQ(db.value("PRAGMA synchronous"), other) << "what the application sets meanwhile stays";
    ASSERT_OK(db, "PRAGMA synchronous = " + level);
  }
}

TEST(DurabilityOfLeases, a_renewal_of_the_same_length_waits_for_no_flush) {
  CountingVfs vfs;
  const TemporaryDirectory directory;
  Database db(directory.file("fence.db"), Setup::installed, Database::usual_flags,
              CountingVfs::name());
  const std::string renewal = "SELECT fence_renew('n', 'k', 1, " + quoted(w1) + ")";
  const std::string deadline = "SELECT deadline_ms FROM fence_lease_v1";
  ASSERT_OK(db, "PRAGMA journal_mode = WAL;" + claim("k", 1, w1) + ";" + renewal);
  const std::string before = db.value(deadline);
  vfs.reset();
  clock_ahead_ms = 1000;
  EXPECT_OK(db, renewal);
  clock_ahead_ms = 0;
  EXPECT_NE(db.value(deadline), before);
  EXPECT_EQ(vfs.syncs(), 0);
}

TEST(DurabilityOfTransactions, a_commit_that_cannot_be_flushed_fails) {
  const TemporaryDirectory directory;
  Database db(directory.file("fence.db"));
  ASSERT_OK(db, "PRAGMA synchronous = OFF; BEGIN;" + claim("k", 1, w1));
  int left = 0;
  sqlite3_set_authorizer(db.get(), allow_some, &left);
  EXPECT_REFUSED(db, "COMMIT", "ZF012", plain_error);
  EXPECT_TRUE(db.autocommit());
  EXPECT_EQ(db.value("SELECT count(*) FROM oplog_status"), "0");
}

// marks: long
TEST(DurabilityMemory, that_runs_out_does_not_change_the_setting) {
  FailingMemory memory;
  const TemporaryDirectory directory;
  Database db(directory.file("fence.db"));
  ASSERT_OK(db, "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL");
  bool failed = true;
  for (int after = 0; failed && after < 5000; ++after) {
    for (const bool forever : {false, true}) {
      memory.fail_after(after, forever);
      db.exec(claim("k", 1, w1));
      failed = memory.failed();
      memory.stop();
      ASSERT_OK(db, "SELECT fence_config('max_waiters')");
      ASSERT_EQ(db.value("PRAGMA synchronous"), "1") << after;
    }
  }
  EXPECT_FALSE(failed);
}

TEST_P(Durability, an_append_is_flushed_as_the_application_has_set_it) {
  ASSERT_OK(db, "INSERT INTO note VALUES ('a')");
  vfs.reset();
  ASSERT_OK(db, "INSERT INTO note VALUES ('b')");
  const int by_hand = vfs.syncs();
  for (const std::string& statement : {append("mine", 1, w1, 1, "a"), insert("mine", 1, w1, 2, "b"),
                                       "BEGIN;" + append("mine", 1, w1, 3, "c") + "; COMMIT"}) {
    SCOPED_TRACE(statement);
    vfs.reset();
    ASSERT_OK(db, statement);
    EXPECT_EQ(vfs.syncs(), by_hand) << "as many flushes as a plain INSERT";
    EXPECT_EQ(db.value("PRAGMA synchronous"), level);
  }
  if (std::string(GetParam().journal_mode) == "wal") {
    EXPECT_EQ(by_hand, below_full() ? 0 : 1);
  }
}

TEST_P(Durability, a_refused_append_flushes_nothing) {
  EXPECT_REFUSED(db, append("mine", 0, w1, 1, "x"), "ZF001", auth);
  EXPECT_REFUSED(db, insert("mine", 1, w2, 1, "x"), "ZF002", auth);
  EXPECT_EQ(vfs.syncs(), 0);
}

}  // namespace
}  // namespace fence::test
