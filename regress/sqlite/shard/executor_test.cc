// executor_register, executor_renew, shard_release, executor_deregister, shard_rebalance.
#include "regress/sqlite/counting_vfs.h"
#include "regress/sqlite/shard_calls.h"

namespace fence::test {
namespace {

using ExecutorCalls = ShardSpaceTest;

const char all_of_first[] = "0:0@h1 1:0@h1 2:0@h1 3:0@h1 4:0@h1 5:0@h1 6:0@h1 7:0@h1";

TEST_F(ExecutorCalls, uuid_is_taken_in_any_spelling_and_stored_as_a_hash) {
  std::string spelled = executor_uuid(1);
  for (char& c : spelled) c = static_cast<char>(toupper(c));
  const std::string answer =
      "SELECT executor_register('s', '{" + spelled + "}', " + quoted(w1) + ", 'h1')";
  EXPECT_EQ(member(answer, "executor"), executor_uuid(1));
  EXPECT_EQ(db.value("SELECT executor = fence_fingerprint(" + quoted(executor_uuid(1)) +
                     "), writer, address FROM executors"),
            std::string("1|") + w1_fingerprint + "|h1");
  EXPECT_EQ(db.value("SELECT executor = fence_fingerprint(" + quoted(executor_uuid(1)) +
                     "), writer FROM shard_assignments"),
            std::string("1|") + w1_fingerprint);
  for (const char* table : {"fence_executor_v1", "fence_shard_v1"}) {
    const Rows rows = db.rows(std::string("SELECT * FROM ") + table);
    for (const std::string& row : rows) {
      EXPECT_EQ(row.find("6f1c2f0e"), std::string::npos);
      EXPECT_EQ(row.find("e0000000"), std::string::npos);
    }
  }
}

TEST_F(ExecutorCalls, rebalance_asks_back_and_release_hands_over_at_a_higher_epoch) {
  ASSERT_OK(db, register_executor(1));
  EXPECT_EQ(shards_in(register_executor(2)), "");
  EXPECT_EQ(db.value("SELECT shard_rebalance('s')"), "4");
  EXPECT_EQ(shards_in(renew(1), "revoke"), "0:0 1:0 2:0 3:0");
  EXPECT_EQ(owners(), all_of_first) << "asked back, and not taken";
  EXPECT_EQ(db.value("SELECT count(*), min(revoke_ms) < 60000, min(next) = fence_fingerprint(" +
                     quoted(executor_uuid(2)) + ") FROM shard_assignments WHERE next IS NOT NULL"),
            "4|1|1");
  EXPECT_EQ(db.value("SELECT shards, revoking FROM executors WHERE address = 'h1'"), "8|4");
  EXPECT_EQ(db.value(release(1, "[0, \"1\", 2.0, 7, 99, -1]")), "4");
  EXPECT_EQ(shards_in(renew(2)), "0:1 1:1 2:1 7:1");
  EXPECT_EQ(shards_in(renew(1)), "3:0 4:0 5:0 6:0");
  EXPECT_EQ(shards_in(renew(1), "revoke"), "3:0");
  clock_ahead_ms += 5000;
  EXPECT_EQ(shards_in(renew(2)), "0:1 1:1 2:1 3:1 7:1") << "revoke_ms are over";
  EXPECT_EQ(errors(db), Rows{});
}

TEST_F(ExecutorCalls, release_counts_its_own_and_needs_a_lease) {
  ASSERT_OK(db, register_executor(1));
  EXPECT_EQ(db.value(release(1, "[]")), "0");
  EXPECT_EQ(db.value(release(1, "[5, 5]")), "1");
  EXPECT_EQ(db.value("SELECT shard, epoch, executor, ownerless_ms >= 0 FROM shard_assignments"
                     " WHERE shard = 5"),
            "5|0|NULL|1");
  EXPECT_REFUSED(db, release(2, "[1]"), "ZF021", plain_error);
  clock_ahead_ms += 60000;
  EXPECT_REFUSED(db, release(1, "[1]"), "ZF021", plain_error);
  EXPECT_EQ(db.value(deregister(1)), "0") << "it has lapsed";
}

TEST_F(ExecutorCalls, renew_moves_the_clock_and_nothing_else) {
  ASSERT_OK(db, register_executor(1));
  const Rows shards = db.rows("SELECT * FROM fence_shard_v1");
  const Rows spaces = db.rows("SELECT * FROM fence_shard_space_v1");
  clock_ahead_ms += 40000;
  EXPECT_EQ(db.value("SELECT remaining_ms <= 20000 FROM executors"), "1");
  EXPECT_EQ(member(renew(1), "remaining_ms"), "60000");
  EXPECT_EQ(db.value("SELECT remaining_ms > 50000 FROM executors"), "1");
  EXPECT_EQ(db.rows("SELECT * FROM fence_shard_v1"), shards);
  EXPECT_EQ(db.rows("SELECT * FROM fence_shard_space_v1"), spaces);
}

TEST_F(ExecutorCalls, renew_is_refused_from_the_moment_the_lease_has_lapsed) {
  EXPECT_REFUSED(db, renew(1), "ZF021", plain_error);
  ASSERT_OK(db, register_executor(1));
  clock_ahead_ms += 59000;
  ASSERT_OK(db, renew(1));
  clock_ahead_ms += 60000;
  EXPECT_REFUSED(db, renew(1), "ZF021", plain_error);
  EXPECT_EQ(db.value("SELECT remaining_ms FROM executors"), "0");
  EXPECT_EQ(shards_in(register_executor(1)), "0:0 1:0 2:0 3:0 4:0 5:0 6:0 7:0")
      << "nobody has taken them meanwhile";
}

TEST_F(ExecutorCalls, shards_of_a_lapsed_lease_go_to_who_renews) {
  ASSERT_OK(db, register_executor(1));
  clock_ahead_ms += 30000;
  ASSERT_OK(db, register_executor(2));
  clock_ahead_ms += 30000;
  EXPECT_EQ(shards_in(renew(2)), "0:1 1:1 2:1 3:1 4:1 5:1 6:1 7:1");
  EXPECT_EQ(db.rows("SELECT address FROM executors"), Rows{"h2"});
  EXPECT_EQ(db.value("SELECT tenure FROM fence_executor_v1 WHERE address = 'h1'"), "lapsed");
  EXPECT_REFUSED(db, renew(1), "ZF021", plain_error);
  EXPECT_EQ(shards_in(register_executor(1)), "") << "it may come back";
  EXPECT_EQ(db.rows("SELECT address FROM executors ORDER BY address"), (Rows{"h1", "h2"}));
}

TEST_F(ExecutorCalls, a_change_of_the_space_does_not_hide_an_expired_lease) {
  int number = 1;
  ASSERT_OK(db, register_executor(number));
  for (const char* change : {"SELECT shard_space_create('s', 8)",
                             "SELECT fence_namespace_set('more', 'required', false, 's')"}) {
    clock_ahead_ms += 30000;
    ASSERT_OK(db, register_executor(++number));
    clock_ahead_ms += 30000;
    ASSERT_OK(db, change);
    EXPECT_NE(shards_in(renew(number)), "") << change;
  }
}

TEST_F(ExecutorCalls, evidence_out_of_range_is_ignored_and_what_is_none_is_ZF010) {
  ASSERT_OK(db, register_executor(1));
  const std::string ignored[] = {R"([{"shard":8,"epoch":9}])",
                                 R"([{"shard":-1,"epoch":9}])",
                                 R"([{"shard":1e300,"epoch":9}])",
                                 R"([{"shard":"-5","epoch":9}])",
                                 R"([{"shard":0,"epoch":-1}])",
                                 R"([{"shard":0,"epoch":"x"}])",
                                 R"([{"shard":0,"epoch":0.5}])",
                                 R"([{"shard":0,"epoch":9223372036854775808}])",
                                 R"([{"shard":0,"epoch":null}])",
                                 R"([{"shard":0,"epoch":"007"}])",
                                 R"([{"shard":0,"epoch":"9223372036854775807"}])",
                                 R"([{"shard":0,"epoch":"9223372036854775806"}])"};
  for (const std::string& list : ignored) {
    EXPECT_EQ(shards_in(renew(1, list, list)), "0:0 1:0 2:0 3:0 4:0 5:0 6:0 7:0") << list;
    EXPECT_OK(db, register_executor(1, list));
  }
  const std::string bad[] = {"",
                             "{}",
                             "5",
                             "[",
                             "[1]",
                             "[null]",
                             "[\"x\"]",
                             R"([{"shard":0}])",
                             R"([{"epoch":0}])",
                             R"([{"shard":0.5,"epoch":0}])",
                             R"([{"shard":"a","epoch":0}])",
                             R"([{"shard":true,"epoch":0}])",
                             R"([{"shard":0,"epoch":true}])",
                             R"([{"shard":0,"epoch":0},7])"};
  for (const std::string& list : bad) {
    EXPECT_REFUSED(db, renew(1, list), "ZF010", plain_error);
    EXPECT_REFUSED(db, renew(1, "[]", list), "ZF010", plain_error);
    EXPECT_REFUSED(db, register_executor(1, list), "ZF010", plain_error);
  }
  EXPECT_NE(db.exec(renew(1, R"([{"shard":0,"epoch":0},7])")).message.find("element 2"),
            std::string::npos);
  EXPECT_REFUSED(db, renew(1, "[]", R"([{"shard":0,"epoch":0,"other_writer":1}])"), "ZF010",
                 plain_error);
  for (const char* list : {"", "{}", "[null]", "[0.5]", "[\"x\"]", "[{}]", "[1,true]"}) {
    EXPECT_REFUSED(db, release(1, list), "ZF010", plain_error);
  }
  EXPECT_OK(db, "SELECT executor_renew('s', " + quoted(executor_uuid(1)) + ", NULL, NULL)");
}

TEST_F(ExecutorCalls, register_at_a_known_address_replaces_and_a_third_time_is_refused) {
  ASSERT_OK(db, register_at(1, "h"));
  EXPECT_EQ(shards_in(register_at(2, "h")), "0:1 1:1 2:1 3:1 4:1 5:1 6:1 7:1");
  EXPECT_REFUSED(db, renew(1), "ZF021", plain_error);
  ASSERT_OK(db, register_at(3, "h"));
  EXPECT_REFUSED(db, register_at(4, "h"), "ZF012", plain_error);
  EXPECT_EQ(db.value("SELECT replacements FROM executors"), "2");
  clock_ahead_ms += 59000;
  ASSERT_OK(db, renew(3));
  clock_ahead_ms += 1000;
  EXPECT_OK(db, register_at(4, "h"));
}

TEST_F(ExecutorCalls, are_transactions_of_their_own) {
  ASSERT_OK(db, register_executor(1));
  for (const std::string& call :
       {register_executor(2), renew(1), release(1, "[0]"), deregister(1), create_space(8),
        create_space(9), std::string("SELECT shard_rebalance('s')")}) {
    for (const char* begin : {"BEGIN", "BEGIN IMMEDIATE", "SAVEPOINT a"}) {
      ASSERT_OK(db, begin);
      EXPECT_REFUSED(db, call, "ZF012", plain_error);
      ASSERT_OK(db, *begin == 'S' ? "RELEASE a" : "COMMIT") << "nothing is doomed";
    }
  }
  EXPECT_EQ(owners(), all_of_first);
}

TEST_F(ExecutorCalls, renew_finds_the_file_locked_and_nothing_else_waits_for_it) {
  ASSERT_OK(db, register_executor(1));
  Database other(path, Setup::loaded);
  ASSERT_OK(other, "BEGIN IMMEDIATE");
  EXPECT_EQ(db.exec(renew(1)).rc & 0xff, SQLITE_BUSY);
  EXPECT_TRUE(db.autocommit());
  ASSERT_OK(other, "COMMIT");
  EXPECT_OK(db, renew(1));
}

// What was stored in another life of the machine counts from now on: no lease is shortened.
TEST_F(ExecutorCalls, leases_begin_again_after_a_start_of_the_machine) {
  ASSERT_OK(db, register_executor(1));
  ASSERT_OK(db, register_executor(2));
  ASSERT_OK(db, "SELECT shard_rebalance('s')");
  clock_ahead_ms += 59000;
  put_into_another_life();
  clock_ahead_ms += 500000;
  EXPECT_EQ(db.rows("SELECT address, remaining_ms FROM executors"), (Rows{"h1|60000", "h2|60000"}));
  EXPECT_EQ(db.value("SELECT max(revoke_ms) FROM shard_assignments"), "0");
  EXPECT_EQ(member(renew(2), "remaining_ms"), "60000");
  clock_ahead_ms += 59000;
  EXPECT_EQ(member(renew(1), "remaining_ms"), "60000");
  EXPECT_EQ(errors(db), Rows{});
}

TEST_F(ExecutorCalls, a_dead_one_lapses_while_containers_with_other_boot_ids_take_turns) {
  ASSERT_OK(db, register_executor(1));
  ASSERT_OK(db, register_executor(2));
  for (int turn = 0; turn < 4; ++turn) {
    clock_ahead_ms += 20000;
    put_into_another_life();
    ASSERT_OK(db, renew(2));
  }
  EXPECT_EQ(db.rows("SELECT DISTINCT address FROM shard_assignments"), Rows{"h2"});
}

TEST_F(ExecutorCalls, a_row_that_was_changed_unseen_is_ZF019) {
  ASSERT_OK(db, register_executor(1));
  const std::string changes[] = {"UPDATE fence_shard_v1 SET epoch = epoch + 1 WHERE shard = 0",
                                 "UPDATE fence_shard_v1 SET seen = 99 WHERE shard = 0",
                                 "UPDATE fence_shard_v1 SET writer = zeroblob(16) WHERE shard = 0",
                                 "UPDATE fence_executor_v1 SET deadline_ms = deadline_ms + 1",
                                 "UPDATE fence_executor_v1 SET tenure = 'x'",
                                 "UPDATE fence_shard_space_v1 SET lease_ms = 86400000",
                                 "UPDATE fence_shard_space_v1 SET boot = zeroblob(16)",
                                 "UPDATE fence_shard_v1 SET seal = x''"};
  for (const std::string& change : changes) {
    SCOPED_TRACE(change);
    const std::string copy = directory.file("copy.db");
    std::filesystem::copy_file(path, copy, std::filesystem::copy_options::overwrite_existing);
    edit(copy, change);
    Database tampered(copy, Setup::loaded);
    EXPECT_REFUSED(tampered, renew(1), "ZF019", plain_error);
    EXPECT_REFUSED(tampered, register_executor(2), "ZF019", plain_error);
    EXPECT_REFUSED(tampered, "SELECT shard_rebalance('s')", "ZF019", plain_error);
    EXPECT_EQ(errors(tampered).size(), change.find("seal = x''") == std::string::npos ? 1U : 8U);
  }
}

class ExecutorDurability : public FileTest {};

TEST_F(ExecutorDurability, what_moves_shards_is_flushed_and_a_renewal_is_not) {
  CountingVfs vfs;
  Database db(path, Setup::installed, Database::usual_flags, CountingVfs::name());
  ASSERT_OK(db, "PRAGMA journal_mode = WAL; PRAGMA synchronous = NORMAL");
  const auto expect = [&](const std::string& call, bool flushed) {
    clock_ahead_ms += 1;  // a renewal within the millisecond changes nothing, and may write nothing
    vfs.reset();
    EXPECT_OK(db, call);
    EXPECT_EQ(vfs.syncs() > 0, flushed) << call;
    EXPECT_EQ(vfs.unflushed().empty(), flushed) << call;
    EXPECT_EQ(db.value("PRAGMA synchronous"), "1");
  };
  expect(create_space(8), true);
  expect(register_executor(1), true);
  expect(renew(1), false);
  expect(renew(1, R"([{"shard":0,"epoch":0}])"), false);
  expect(renew(1, "[]", R"([{"shard":0,"epoch":9}])"), true);
  expect(release(1, "[1]"), true);
  expect(deregister(1), true);
}

}  // namespace
}  // namespace fence::test
