// Leases on keys, on a clock that the test moves. Waits between processes are in test_leases.py.
#include "regress/sqlite/failing_memory.h"
#include "regress/sqlite/key_calls.h"
#include "regress/sqlite/lock_calls.h"
#include "regress/sqlite/scene.h"
#include "regress/sqlite/verified_file.h"

namespace fence::test {
namespace {

std::string acquire(const std::string& more = "") {
  return "SELECT fence_acquire('n', 'k'" + more + ")";
}

std::string renewal(int64_t lease_ms) {
  return "SELECT fence_renew('n', " + owner("k", 1) + ", " + std::to_string(lease_ms) + ")";
}

const std::string remaining = "SELECT remaining_ms FROM fence_leases";

// w1 has 'k' for an hour.
class Lease : public LockTest {
 protected:
  static constexpr int64_t hour = 3600000;

  void SetUp() override { ASSERT_OK(db, script(claim("k", 1, w1), renewal(hour))); }

  // As after a reboot, the deadlines in a copy are not readings of this clock.
  std::string copy() {
    std::string name = directory.file("copy.db");
    std::filesystem::copy_file(path, name);
    return name;
  }

  // Leaves a place in the queue, as a process does that is killed while it waits.
  void interrupt_wait(const std::string& begin) {
    Database waiting(path, Setup::loaded);
    ASSERT_OK(waiting, begin);
    const auto interrupt = [](void* self) {
      return static_cast<Database*>(self)->value("SELECT waiters FROM fence_leases") == "1" ? 1 : 0;
    };
    sqlite3_progress_handler(waiting.get(), 1, interrupt, &db);
    EXPECT_EQ(waiting.exec(acquire(", 0, 86400000")).rc, SQLITE_INTERRUPT);
  }
};

TEST_F(Lease, keeps_others_out_until_it_expires_and_never_stops_its_owner) {
  clock_ahead_ms += hour - 1;
  EXPECT_EQ(detail(db.exec(acquire()), "remaining_ms"), "1");
  EXPECT_EQ(db.value(remaining), "1");
  clock_ahead_ms += 1;
  EXPECT_EQ(db.value(remaining), "no row");
  EXPECT_OK(db, append("k", 1, w1, 1, "expired"));
  const Rows record = db.rows("SELECT * FROM fence_meta_v1");
  EXPECT_EQ(member(renewal(100), "remaining_ms"), "100");
  EXPECT_EQ(db.rows("SELECT * FROM fence_meta_v1"), record);
  EXPECT_EQ(outcome(acquire()), "ZF016");
  clock_ahead_ms += 100;
  EXPECT_EQ(member(acquire(), "epoch"), "2");
}

TEST_F(Lease, runs_its_full_length_again_from_when_a_new_boot_is_noticed) {
  const std::string name = copy();
  clock_ahead_ms += 2 * hour;
  // Each caller is a new connection, is refused and rolls back.
  const auto attempt = [&] {
    Database caller(name, Setup::loaded);
    return detail(caller.exec("BEGIN;" + acquire()), "remaining_ms");
  };
  Database other(name, Setup::loaded);
  EXPECT_EQ(other.value(remaining), std::to_string(hour));
  EXPECT_EQ(attempt(), std::to_string(hour));
  clock_ahead_ms += hour - 1;
  EXPECT_EQ(attempt(), "1");
  EXPECT_EQ(other.value(remaining), "1");
  clock_ahead_ms += 1;
  EXPECT_OK(other, acquire());
}

TEST_F(Lease, expires_after_a_new_boot_that_no_caller_can_record) {
  std::timespec uptime{};
  clock_gettime(CLOCK_BOOTTIME, &uptime);
  clock_ahead_ms -= (uptime.tv_sec - 1) * 1000;
  Database other(copy(), Setup::loaded);
  const std::string attempt = "BEGIN IMMEDIATE; SELECT fence_acquire('n', 'other');" + acquire();
  EXPECT_EQ(detail(other.exec(attempt), "code"), "ZF016");
  ASSERT_OK(other, "ROLLBACK");
  clock_ahead_ms += hour;
  wall_clock_ahead_s += hour / 1000;
  EXPECT_OK(other, attempt);
  wall_clock_ahead_s = 0;
}

// The clock stands still, so a wait would never end.
TEST_F(Lease, is_not_waited_for_by_a_caller_that_could_not_see_a_release) {
  const std::string wait = acquire(", 0, 1000");
  for (const std::string begin : {"BEGIN IMMEDIATE", "BEGIN; SELECT * FROM oplog_status"}) {
    ASSERT_OK(db, begin);
    EXPECT_EQ(outcome(wait), "ZF016");
    ASSERT_OK(db, "COMMIT");
  }
  EXPECT_EQ(outcome(wait + " FROM oplog_status"), "ZF016");
  ASSERT_OK(db, "PRAGMA locking_mode = EXCLUSIVE;" + renewal(2 * hour) + "; BEGIN");
  EXPECT_EQ(outcome(wait), "ZF016");
  ASSERT_OK(db, "COMMIT");
}

TEST_F(Lease, a_wait_in_a_transaction_can_be_interrupted_and_leaves_the_queue) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL");
  interrupt_wait("BEGIN");
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_waiter_v1"), "0");
}

TEST_F(Lease, a_killed_waiter_keeps_its_turn_for_a_second_and_is_no_waiter_for_a_delegation) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL");
  const std::string lock = "SELECT delegation_grant('n', 'k', " + quoted(w2) + ", 30000, 0)";
  interrupt_wait("");
  EXPECT_OK(db, script(lock, lock, purge()));
  EXPECT_EQ(db.value("SELECT (SELECT count(*) FROM delegation_waiters), count(*) FROM "
                     "delegation_pending(" +
                     quoted(w2) + ")"),
            "0|0");
  ASSERT_EQ(db.value("SELECT fence_release('n', " + owner("k", 1) + ")"), "1");
  Database next(path, Setup::loaded);
  EXPECT_EQ(detail(next.exec(acquire() + " FROM oplog_status"), "remaining_ms"), "0");
  clock_ahead_ms += 1000;
  EXPECT_OK(next, acquire());
}

TEST_F(Lease, max_waiters_does_not_apply) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL; SELECT fence_config('max_waiters', 1)");
  interrupt_wait("");
  // The clock moves only while the call runs.
  sqlite3_progress_handler(
      db.get(), 100, [](void*) { return static_cast<int>(++clock_ahead_ms < 0); }, nullptr);
  EXPECT_EQ(outcome(acquire(", 0, 50")), "ZF016");
}

TEST_F(Lease, a_place_that_a_rollback_brings_back_gets_nobody_refused) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL");
  const std::string free = "SELECT fence_acquire('n', 'free', 0";
  ASSERT_OK(db, "BEGIN;" + free + ", 1000); ROLLBACK");
  ASSERT_EQ(db.value("SELECT count(*) FROM fence_waiter_v1"), "1");
  EXPECT_OK(db, "BEGIN IMMEDIATE;" + free + "); ROLLBACK");
  // The clock moves only while the call runs.
  sqlite3_progress_handler(
      db.get(), 100, [](void*) { return static_cast<int>(++clock_ahead_ms < 0); }, nullptr);
  EXPECT_OK(db, free + ")");
}

TEST_F(Lease, that_was_changed_outside_is_reported_until_a_new_owner_has_one) {
  {
    Database thief(path, Setup::plain);
    stub_guard(thief);
    ASSERT_OK(thief, "UPDATE fence_lease_v1 SET length_ms = 0");
  }
  EXPECT_EQ(outcome(acquire()), "ZF019");
  EXPECT_EQ(db.value("SELECT object, namespace, key FROM fence_verify('n', 'k')"), "lease|n|k");
  EXPECT_EQ(findings(db, "'n', 'other'"), Rows{});
  EXPECT_OK(db, script(claim("k", 2, w1), acquire()));
}

TEST_F(Lease, is_deleted_with_its_key) {
  ASSERT_OK(db, del("k", 1));
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_lease_v1"), "0");
}

TEST(LeaseMemory, that_runs_out_commits_all_of_a_transaction_or_nothing) {
  FailingMemory memory;
  const TemporaryDirectory directory;
  Database db(directory.file("fence.db"));
  ASSERT_OK(db, "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL;" + claim("k", 1, w1));
  const std::string state = "SELECT group_concat(key) FROM oplog_metadata";
  Result result;
  bool failed = true;
  for (int after = 0; failed && after < 5000; ++after) {
    ASSERT_OK(db, "BEGIN IMMEDIATE");
    memory.fail_after(after, false);
    result = db.exec("SELECT fence_acquire('n', 'new'), fence_release('n', " + owner("k", 1) +
                     "); COMMIT");
    failed = memory.failed();
    memory.stop();
    db.exec("ROLLBACK");
    if (db.value(state) != "k") {
      break;
    }
  }
  EXPECT_EQ(db.value(state), "new") << result.message;
  EXPECT_EQ(errors(db), Rows{});
}

TEST(LeaseMemory, that_runs_out_stores_a_change_of_owner_with_its_history_or_not_at_all) {
  FailingMemory memory;
  const TemporaryDirectory directory;
  Database db(directory.file("fence.db"));
  ASSERT_OK(db, "PRAGMA journal_mode = WAL; SELECT fence_config('history_rows', 1)");
  ASSERT_OK(db, script(claim("k", 1, w1), renewal(100)));
  clock_ahead_ms += 100;
  const std::string state =
      "SELECT (SELECT epoch || (writer = zeroblob(16)) FROM fence_meta_v1),"
      " (SELECT group_concat(seq || cause) FROM fence_history_v1)";
  const std::pair<std::string, std::string> calls[] = {
      {"SELECT fence_release('n', " + owner("k", 1) + ")", "11|0expired"},
      {acquire(", 3600000"), "20|1expired"},
      {claim("k", 3, w2), "30|2superseded"},
      {"SELECT fence_depose('n', 'k')", "31|3deposed"},
      {"SELECT fence_purge('n', 0)", "NULL|NULL"}};
  for (const auto& [call, after] : calls) {
    const std::string before = db.value(state);
    std::string now = before;
    for (int allocations = 0; now == before && allocations < 5000; ++allocations) {
      memory.fail_after(allocations, false);
      db.exec(call);
      memory.stop();
      now = db.value(state);
    }
    ASSERT_EQ(now, after) << call;
  }
  clock_ahead_ms -= 100;
  EXPECT_EQ(errors(db), Rows{});
}

}  // namespace
}  // namespace fence::test
