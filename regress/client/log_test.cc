// Logs: what is stored, and the latch.
#include "regress/client/scene.h"

namespace fence::test {
namespace {

struct Logs : Scene {
  const Database database = watched();
  const Log log = Log::open(database, "n", "k", 1);
};
ON_BOTH(Logs);

TEST_P(Logs, EntriesAreStoredByCommitAndTheSuccessorGoesOn) {
  const Texts payloads = {"", std::string("\0\xff", 2), std::string(3 << 20, 'x')};
  EXPECT_EQ(log.commit().idx(), -1);
  for (const std::string& payload : payloads) {
    log.add(payload);
  }
  EXPECT_EQ(stored(), Texts{});
  EXPECT_EQ(log.last_idx(), std::nullopt);
  EXPECT_EQ(log.commit().idx(), 3);
  EXPECT_EQ(sent.count("fenced_append"), 1);
  EXPECT_TRUE(stored() == payloads);
  EXPECT_EQ(log.drop_prefix(3), 3);
  EXPECT_EQ(take_over(2).append("next").idx(), 4);
}

TEST_P(Logs, BufferIsBoundedAndReadHasNoGap) {
  for (int idx = 1; idx <= 1002; ++idx) {
    ASSERT_EQ(log.add(std::to_string(idx)), idx);
  }
  EXPECT_EQ(log.last_idx(), 1000);
  const std::vector<Entry> entries = log.read(1000, 2);
  ASSERT_EQ(entries.size(), 2U);
  EXPECT_EQ(entries[0].payload + entries[1].payload, "10001001");
}

TEST_P(Logs, ReadWithoutMaxGivesAllEntries) {
  for (int idx = 1; idx <= 2500; ++idx) {
    log.add("entry");
  }
  EXPECT_EQ(log.read().size(), 2500U);
  log.commit();
  EXPECT_EQ(read_log(admin, "n", "k").size(), 2500U);
}

TEST_P(Logs, ReplayHoldsFewLargeEntries) {
  for (int idx = 1; idx <= 1010; ++idx) {
    log.add(std::string(idx > 1001 && idx < 1010 ? 1 << 20 : 1, 'x'));
  }
  Texts pages;  // the first idx of each
  int64_t last = 0;
  int reads = 0;
  const auto visit = [&](const Entry& entry) {
    EXPECT_EQ(entry.idx, ++last);
    if (std::exchange(reads, sent.count("oplog_read")) != sent.count("oplog_read")) {
      pages.push_back(std::to_string(entry.idx));
    }
  };
  log.commit();
  log.add("buffered");
  log.replay(visit);
  EXPECT_EQ(pages, (Texts{"1", "1001", "1006", "1010"}));
  EXPECT_EQ(last, 1011);
  std::string replayed;
  replay_log(
      admin, "n", "k", [&](const Entry& entry) { replayed += entry.payload; }, 1010);
  EXPECT_EQ(replayed, "x");
}

TEST_P(Logs, NoReadSkipsTrimmedEntries) {
  for (int idx = 1; idx <= 1003; ++idx) {
    log.add("entry");
  }
  log.commit();
  const auto trim_through = [&](int64_t idx) {
    return [&, idx](const Entry& entry) { entry.idx == 1000 ? log.drop_prefix(idx) : 0; };
  };
  EXPECT_EQ(OUTCOME(replay_log(admin, "n", "k", trim_through(1001))), "database");
  EXPECT_EQ(OUTCOME(read_log(admin, "n", "k", 1001)), "database");
  EXPECT_EQ(OUTCOME(log.read(1001)), "database");
  EXPECT_EQ(read_log(admin, "n", "k").size(), 2U);
  EXPECT_EQ(read_log(admin, "n", "k", 1004).size(), 0U);
  const int questions = sent.count("oplog_trimmed");
  EXPECT_EQ(log.read().size() + log.read(1002).size() + log.read(1004).size(), 4U);
  EXPECT_EQ(sent.count("oplog_trimmed"), questions);

  const auto trim_all = [&](const Entry& /*entry*/) { log.drop_prefix(1003); };
  EXPECT_EQ(OUTCOME(replay_log(admin, "n", "k", trim_all, 0, 1002)), "ok") << "it needs no more";
  EXPECT_EQ(log.append("still open").idx(), 1004);
}

TEST_P(Logs, Values) {
  log.put("cursor", "");
  EXPECT_EQ(log.get("cursor"), "");
  EXPECT_TRUE(log.remove("cursor"));
  EXPECT_EQ(log.get("cursor"), std::nullopt);
}

TEST_P(Logs, LastIdxThereIs) {
  ask("SELECT @fenced_append('n', 'k', 1, '" + database.writer() + "', 9223372036854775806, 'a')");
  const Log next = take_over(INT64_MAX);
  EXPECT_EQ(next.append("b").idx(), INT64_MAX);
  EXPECT_EQ(OUTCOME(next.add("c")), "programming ZF010");
}

TEST_P(Logs, RefusedAppendLatches) {  // L41, L43, M11; pains 16, 38
  take_over(7);
  const auto before = std::chrono::system_clock::now();
  EXPECT_THROW(log.append("late"), Refused);
  expect_latched(log, "refused ZF001");
  const Latch latch = log.latch().value();
  EXPECT_GE(latch.since, before);
  EXPECT_FALSE(latch.why.detail().in_doubt);
  EXPECT_EQ(latch.why.detail().asserted_epoch, 1);
  EXPECT_EQ(latch.why.detail().stored_writer, ask("SELECT writer FROM @oplog_metadata"));
  EXPECT_PRED_FORMAT2(testing::IsSubstring, "reopen the log at an epoch above 7", latch.why.what());
  EXPECT_EQ(stored(), Texts{});
}

TEST_P(Logs, RefusedCommitLatchesAndLeavesTheBufferReadable) {  // L42
  log.append("a");
  for (const char* payload : {"b", "c", "d"}) {
    log.add(payload);
  }
  take_over(2).append("theirs");
  EXPECT_THROW(log.commit(), Refused);
  expect_latched(log, "refused ZF001");
  const int64_t before = statements();
  std::string read;
  for (const Entry& entry : log.read(2)) {
    read += std::to_string(entry.idx) + entry.payload;
  }
  EXPECT_EQ(read, "2b3c4d");
  EXPECT_THROW(log.read(1), Refused);
  EXPECT_EQ(statements(), before);
}

TEST_P(Logs, RefusedOpenIsLatchedAndHasReadNothing) {  // L44
  take_over(5).append("a");
  const int before = sent.count();
  const Log stale = Log::open(database, "n", "k", 4);
  EXPECT_EQ(sent.count(), before + 1);
  EXPECT_EQ(stale.last_idx(), std::nullopt);
  expect_latched(stale, "refused ZF001");
  expect_latched(Log::open(database, "n", "k", 5), "refused ZF002");
}

TEST_P(Logs, RefusedReadLatches) {
  log.append("a");
  take_over(2);
  EXPECT_THROW(log.read(), Refused);
  expect_latched(log, "refused ZF001");
}

TEST_P(Logs, RefusedTransactionLatches) {
  protect("epoch");
  log.transact(increment());
  EXPECT_EQ(OUTCOME(log.transact(increment("other"))), "programming ZF005");
  when(Trace::sending, on_sqlite() ? "BEGIN" : "COMMIT", [&] { take_over(2); });
  EXPECT_THROW(log.transact(increment()), Refused);
  expect_latched(log, "refused ZF001");
  EXPECT_EQ(ask("SELECT sum(n) FROM item"), "1");
}

TEST_P(Logs, LogThatDoesNotEndWhereItShouldLatches) {
  ask("SELECT @fenced_append('n', 'k', 1, '" + database.writer() + "', 5, 'a')");
  EXPECT_THROW(log.append("b"), Refused);
  expect_latched(log, "refused ZF013");
}

TEST_P(Logs, LatchedHandleIsNeverHandedOutAgain) {  // L45
  take_over(2);
  EXPECT_THROW(log.append("late"), Refused);
  std::optional closed = Log::open(database, "n", "k", 3);
  closed->append("a");
  closed->close();
  const Log fresh = Log::open(database, "n", "k", 3);
  EXPECT_EQ(fresh.add("b"), 2);
  expect_latched(*closed, "refused");
  closed.reset();
  const int before = sent.count();
  EXPECT_EQ(Log::open(database, "n", "k", 3).add("c"), 3);
  EXPECT_EQ(sent.count(), before);
}

TEST_P(Logs, OneRefusalAmongManyLatchesOne) {
  const std::vector<Log> logs = {Log::open(database, "n", "a", 1), log,
                                 Log::open(database, "n", "z", 1), log};
  for (const Log& one : logs) {
    one.add("entry");
  }
  take_over(2);
  const auto receipts = Log::commit_all(logs);
  EXPECT_TRUE(receipts[0] && !receipts[1] && receipts[2] && !receipts[3]);
  EXPECT_EQ(sent.count("fenced_append"), 3 + 2);
  EXPECT_EQ(ask("SELECT count(*) FROM @oplog_entries"), "2");
  expect_latched(log, "refused ZF001");
  EXPECT_THROW(Log::commit_all({log, take_over(2)}), ProgrammingError);
}

TEST_P(Logs, ThreadsShareOneNumbering) {
  std::vector<std::future<std::string>> threads(4);
  for (auto& thread : threads) {
    thread = meanwhile([&] {
      for (int i = 0; i < 25; ++i) {
        Log::open(database, "n", "shared", 1).append("same");
      }
    });
  }
  for (auto& thread : threads) {
    EXPECT_EQ(thread.get(), "ok");
  }
  EXPECT_EQ(stored("shared").size(), 100U);
}

TEST_P(Logs, TransactionsOfItsThreadsTakeTurns) {
  protect("epoch");
  std::future<std::string> second;
  when(Trace::sending, "INSERT", [&] {
    second = meanwhile([&] { log.transact(increment()); });
    second.wait_for(200ms);
  });
  log.transact(increment());
  EXPECT_EQ(second.get(), "ok");
  EXPECT_EQ(ask("SELECT n FROM item"), "2");
}

TEST_P(Logs, EffectRunsBehindTheCommitOrNotAtAll) {
  EXPECT_EQ(log.gate("pay", [&](const Receipt&) { return stored(); }), Texts{"pay"});
  take_over(2);
  EXPECT_THROW(log.gate("pay again", [](const Receipt&) { ADD_FAILURE(); }), Refused);
}

TEST_P(Logs, CallbacksMayCloseIt) {
  protect("epoch");
  log.gate("a", [&](const Receipt&) { log.close(); });
  const Log second = Log::open(database, "n", "k", 1);
  EXPECT_EQ(OUTCOME(second.transact([&](Transaction& transaction) {
              increment()(transaction);
              second.close();
            })),
            "refused");
  EXPECT_EQ(ask("SELECT count(*) FROM item"), "0");
  const Log third = Log::open(database, "n", "k", 1);
  when(Trace::answered, "fenced_append", [&] { third.close(); });
  EXPECT_THROW(third.gate("b", [](const Receipt&) { ADD_FAILURE(); }), Refused);
}

TEST_P(Logs, EachStepOfAnInvocationTakesAReceiptOfItsOwn) {
  using Stage = Invocation::Stage;
  const Receipt earlier = log.append("earlier");
  const Invocation invocation(log);
  EXPECT_THROW(invocation.accept(earlier), ProgrammingError);
  const Log foreign = take_over(1, "other");
  foreign.add("first");
  EXPECT_THROW(invocation.accept(foreign.append("second")), ProgrammingError);
  invocation.accept(log.append("started"));
  EXPECT_THROW(invocation.publish(log.commit(), "early"), ProgrammingError);
  EXPECT_EQ(invocation.wait(Stage::finished, 0ms), Stage::accepted);
  invocation.publish(log.append("finished"), "42");
  EXPECT_THROW(invocation.acknowledge_cancel(log.append("cancelled")), ProgrammingError);
  log.close();
  EXPECT_EQ(invocation.wait(Stage::finished, 30s), Stage::finished);
  EXPECT_EQ(invocation.result(), "42");
}

TEST_P(Logs, RefusedFinishPublishesNothing) {  // L46
  const Invocation invocation(log);
  auto caller = meanwhile([&] { invocation.wait(Invocation::Stage::finished, 30s); });
  take_over(2);
  EXPECT_THROW(invocation.publish(log.append("finished"), "42"), Refused);
  EXPECT_EQ(caller.get(), "refused ZF001");
  EXPECT_EQ(invocation.result(), std::nullopt);
}

struct Retries : Logs {
  void run(const Backoff& backoff, const Action& before_failure) {
    const auto work = [&] {
      ++attempts;
      before_failure();
      throw std::domain_error("failed");
    };
    retry(
        log, work, [&](const std::exception& failure) { log.append(failure.what()); }, backoff);
  }
  int attempts = 0;
};
ON_BOTH(Retries);

TEST_P(Retries, AreBoundedAndRecorded) {
  EXPECT_THROW(run({3}, [] {}), std::domain_error);
  EXPECT_EQ(stored(), Texts(3, "failed"));
}

TEST_P(Retries, EndAtARefusalWhileAFailureIsRecorded) {
  EXPECT_THROW(run({}, [&] { take_over(2); }), Refused);
  EXPECT_EQ(attempts, 1);
}

TEST_P(Retries, EndAtAnyRefusalAndAnyUnknownOutcome) {
  EXPECT_THROW(run({}, [] { throw Refused("of something else"); }), Refused);
  EXPECT_THROW(run({}, [] { throw UnknownOutcome("of a transaction"); }), UnknownOutcome);
  EXPECT_THROW(retry([&] { throw Refused(std::to_string(++attempts)); }), Refused);
  EXPECT_EQ(attempts, 3);
}

TEST_P(Retries, ScheduledBeforeTheLossSendNothingAfterIt) {  // M1
  auto retrying = meanwhile([&] { run({2, 20s, 20s}, [] {}); });
  AWAIT(log.last_idx() == 1);
  take_over(2);
  EXPECT_THROW(log.append("its turn is free"), Refused);
  const int64_t before = statements();
  EXPECT_EQ(retrying.get(), "refused ZF001");
  EXPECT_EQ(attempts, 1);
  EXPECT_EQ(statements(), before);
}

}  // namespace
}  // namespace fence::test
