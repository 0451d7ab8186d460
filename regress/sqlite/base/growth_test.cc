// What a call costs beside ten times as much state that it does not use. Steps of SQLite's virtual
// machine and pages are counted, because count(*) reads a whole table in one step.
#include "regress/sqlite/key_calls.h"
#include "regress/sqlite/lock_calls.h"

namespace fence::test {
namespace {

using Calls = std::vector<std::string>;

struct Work {
  int steps = 0;
  int pages = 0;
};

class Growth : public ::testing::Test {
 protected:
  Growth() { stop_clock(); }
  ~Growth() override { start_clock(); }

  // Runs sql for each i from first up to last, exclusive. @ stands for i.
  void repeat(const std::string& sql, int first, int last) {
    for (int i = first; i < last; ++i) {
      std::string call = sql;
      for (size_t at = 0; (at = call.find('@')) != std::string::npos;) {
        call.replace(at, 1, std::to_string(i));
      }
      ASSERT_OK(db, call);
    }
  }

  // Of the second run: the first one prepares statements.
  Work work_of(const std::string& sql) {
    Work work;
    int highest = 0;
    repeat(sql, turn, turn + 1);
    sqlite3_db_status(db.get(), SQLITE_DBSTATUS_CACHE_HIT, &work.pages, &highest, 1);
    const auto count = [](void* steps) { return ++*static_cast<int*>(steps), 0; };
    sqlite3_progress_handler(db.get(), 1, count, &work.steps);
    repeat(sql, turn + 1, turn + 2);
    sqlite3_progress_handler(db.get(), 0, nullptr, nullptr);
    sqlite3_db_status(db.get(), SQLITE_DBSTATUS_CACHE_HIT, &work.pages, &highest, 1);
    turn += 2;
    return work;
  }

  // Each run of grow adds state. Trees may become one level deeper.
  void expect_flat(const std::string& grow, int few, int many, const Calls& calls) {
    std::vector<Work> before;
    repeat(grow, 0, few);
    for (const std::string& call : calls) before.push_back(work_of(call));
    repeat(grow, few, many);
    for (size_t i = 0; i < calls.size(); ++i) {
      const Work after = work_of(calls[i]);
      EXPECT_LE(after.steps, before[i].steps * 11 / 10) << calls[i];
      EXPECT_LE(after.pages, before[i].pages * 2 + 4) << calls[i];
    }
  }

  Database db;
  int turn = 1000000;
};

std::string of_holder(const std::string& function, char holder, const std::string& more = "") {
  return function + "(" + quoted(holder_uuid(holder)) + more + ")";
}

std::string grant_and_release(char holder, const std::string& key = "k@") {
  return "SELECT delegation_release('s', " + quoted(key) + ", " + quoted(holder_uuid(holder)) +
         ", json_extract((" + grant(holder, key) + "), '$.token'))";
}

TEST_F(Growth, released_locks) {
  ASSERT_OK(db, grant('a', "held"));
  expect_flat(
      grant_and_release('a'), 1000, 10000,
      {grant_and_release('a'), grant_and_release('a', "k5"),
       "SELECT * FROM " + of_holder("delegation_pending", 'a'),
       "SELECT " + of_holder("delegation_renew_all", 'a', ", 30000"),
       "SELECT " + of_holder("delegation_release_all", 'b'), "SELECT membership_drain_status()",
       "SELECT delegation_scope_set('s', 'external'), delegation_scope_set('s')",
       "SELECT * FROM delegations",
       // A new holder has to be counted.
       "SELECT delegation_grant('s', 'k@', holder, 100, 0), delegation_release_all(holder)"
       " FROM (SELECT 'c@-0000-4000-8000-000000000001' AS holder)"});
}

TEST_F(Growth, locks_that_two_holders_hold) {
  ASSERT_OK(db, "SELECT fence_config('max_delegations_per_holder', 5000)");
  expect_flat(script(grant('a', "a@"), grant('b', "b@")), 250, 2500,
              {script(grant_and_release('a'), grant_and_release('b')),
               "SELECT * FROM " + of_holder("delegation_pending", 'c')});
  EXPECT_EQ(db.value("SELECT count(*) FROM delegations"), "5000");
}

TEST_F(Growth, other_executors_and_their_shards) {
  const auto renewal_beside = [&](int others) {
    const std::string space = "'s" + std::to_string(others) + "'";
    const std::string uuid = "printf('%08d-0000-4000-8000-000000000001', @)";
    EXPECT_OK(db, "SELECT shard_space_create(" + space + ", " + std::to_string(4 * (others + 1)) +
                      ", 60000, 0)");
    repeat("SELECT executor_register(" + space + ", " + uuid + ", " + uuid + ", 'h@')", 0,
           others + 1);
    EXPECT_OK(db, "SELECT shard_rebalance(" + space + ")");
    EXPECT_EQ(db.value("SELECT min(shards) FROM executors WHERE space = " + space), "4");
    return work_of("SELECT executor_renew(" + space + ", '00000001-0000-4000-8000-000000000001')");
  };
  const Work few = renewal_beside(4);
  const Work many = renewal_beside(250);
  EXPECT_LE(many.steps, few.steps * 11 / 10);
  EXPECT_LE(many.pages, few.pages * 2);
}

TEST_F(Growth, keys_that_were_released_or_deleted_or_never_leased) {
  const auto after_acquire = [](const std::string& function, const std::string& key) {
    return "SELECT " + function + "('n', '" + key + "', 1, json_extract(fence_acquire('n', '" +
           key + "'), '$.writer'))";
  };
  ASSERT_OK(db, "SELECT fence_acquire('n', 'held')");
  expect_flat(script(after_acquire("fence_release", "r@"), after_acquire("fenced_delete", "d@"),
                     claim("c@", 1, w1)),
              30, 300,
              {"SELECT * FROM fence_leases", "SELECT * FROM fence_leases WHERE namespace = 'n'",
               after_acquire("fence_release", "r@"),
               "SELECT * FROM oplog_metadata WHERE namespace = 'n' AND key IN ('c5', 'c7')",
               "SELECT * FROM oplog_metadata ORDER BY namespace, key LIMIT 10",
               "SELECT * FROM oplog_status WHERE namespace = 'n' ORDER BY key LIMIT 10"});
  EXPECT_EQ(db.rows("SELECT key FROM fence_leases"), Rows{"held"});
}

TEST_F(Growth, held_leases) {
  expect_flat("SELECT fence_acquire('n', 'h@')", 30, 300,
              {"SELECT * FROM fence_leases WHERE namespace = 'n' ORDER BY key LIMIT 3"});
}

TEST_F(Growth, entries_of_the_same_log) {
  const std::string log = " WHERE namespace = 'n' AND key = 'k'";
  ASSERT_OK(db, claim("k", 1, w1));
  expect_flat("SELECT fenced_append('n', " + owner("k", 1) + ", @, zeroblob(500))", 200, 2000,
              {"SELECT * FROM oplog_entries" + log + " AND idx = 100",
               "SELECT * FROM oplog_entries" + log + " ORDER BY idx DESC LIMIT 10",
               "SELECT * FROM oplog_entries" + log + " AND idx > 50 ORDER BY idx LIMIT 10",
               "SELECT first_idx, last_idx FROM oplog_status" + log,
               "SELECT * FROM oplog_read('n', 'k', 50) LIMIT 10", claim("k", 1, w1)});
}

TEST_F(Growth, a_queue_that_is_appended_to_and_trimmed) {
  ASSERT_OK(db, claim("k", 1, w1));
  const std::string turn_of_queue = "SELECT fenced_append('n', " + owner("k", 1) +
                                    ", @, 'x'), fenced_drop_prefix('n', " + owner("k", 1) + ", @)";
  repeat(turn_of_queue, 0, 100);
  turn = 100;
  const Work early = work_of(turn_of_queue);
  repeat(turn_of_queue, turn, 2000);
  turn = 2000;
  const Work late = work_of(turn_of_queue);
  EXPECT_EQ(late.steps, early.steps);
  EXPECT_EQ(late.pages, early.pages);
}

}  // namespace
}  // namespace fence::test
