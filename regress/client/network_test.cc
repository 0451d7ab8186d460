// What is lost, or comes late, between a client and the server.
#include "regress/client/scene.h"

namespace fence::test {
namespace {

struct Network : Scene {
  Database connect(int attempts, Duration timeout = 30s) {
    Options options;
    options.backoff.attempts = attempts;
    options.timeout = timeout;
    return watched(options, through(proxy));
  }
  Log open(int attempts, Duration timeout = 30s) {
    return Log::open(connect(attempts, timeout), "n", "k", 1);
  }
  // Pid of the session that has come to wait for a lock.
  std::string blocked() {
    std::string pid;
    AWAIT(!(pid = ask("SELECT pid FROM pg_stat_activity WHERE wait_event_type = 'Lock'")).empty());
    return pid;
  }
  // Work that locks the row "k", and then loses its connection without a sign to either side.
  Work silenced(const Work& then = nothing) {
    return [this, then](Transaction& transaction) {
      increment()(transaction);
      proxy.order("silence");
      then(transaction);
    };
  }
  bool row_is_free() {
    return ask("SELECT count(*) FROM (SELECT FROM item FOR UPDATE SKIP LOCKED) AS free") == "1";
  }
  // So that several connections are idle afterwards.
  static void use_at_once(const Database& database, int count) {
    if (count > 0) {
      database.transact([&](Transaction& /*transaction*/) {
        EXPECT_EQ(meanwhile([&] { use_at_once(database, count - 1); }).get(), "ok");
      });
    }
  }
  Proxy proxy;
};

void give_up(Transaction& /*transaction*/) { throw DatabaseError("the work gives up"); }

ON(Network, Engine::postgresql);

TEST_P(Network, BatchOfManyLogsIsOneSync) {
  const Database database = connect(1);
  std::vector<Log> logs;
  for (int key = 0; key < 50; ++key) {  // ThreadSanitizer follows 64 locks of a thread
    logs.emplace_back(Log::open(database, "n", std::to_string(key), 1)).add("entry");
  }
  const int before = proxy.order("syncs");
  EXPECT_EQ(Log::commit_all(logs)[49].value().idx(), 1);
  EXPECT_EQ(proxy.order("syncs"), before + 1);
  EXPECT_EQ(ask("SELECT count(*) FROM @oplog_entries"), "50");
}

TEST_P(Network, ErrorBehindTheRowsCounts) {  // M11
  ask("CREATE TABLE t(n int UNIQUE DEFERRABLE INITIALLY DEFERRED)");
  EXPECT_EQ(OUTCOME(admin.query("INSERT INTO t VALUES (1), (1) RETURNING n")), "database");
}

TEST_P(Network, LostRequestIsSentAgain) {
  proxy.order("cut-after oplog_metadata_upsert");
  proxy.order("cut-before fenced_append");
  EXPECT_EQ(open(2).append("a").idx(), 1);
  EXPECT_EQ(sent.count("fenced_append"), 2);
  EXPECT_EQ(stored(), Texts{"a"});
}

TEST_P(Network, FailedReadBackIsRepeatedWithoutTheAppend) {  // L37
  proxy.order("cut-after fenced_append");
  proxy.order("cut-before oplog_read");
  EXPECT_EQ(open(3).append("a").idx(), 1);
  EXPECT_EQ(sent.count("fenced_append"), 1);
  EXPECT_EQ(sent.count("oplog_read"), 2);
  EXPECT_EQ(stored(), Texts{"a"});
}

TEST_P(Network, NoNewWorkUntilItIsResolved) {
  const Log log = open(1);
  proxy.order("cut-after fenced_append");
  EXPECT_THROW(log.gate("a", [](const Receipt&) { ADD_FAILURE(); }), UnknownOutcome);
  for (int i = 0; i < 3; ++i) {
    proxy.order("cut-before oplog_read");
  }
  EXPECT_THROW(log.add("b"), Busy);
  EXPECT_THROW(log.transact(nothing), Busy);
  EXPECT_THROW(log.commit(), UnknownOutcome);
  EXPECT_EQ(log.last_idx(), std::nullopt);
  EXPECT_EQ(log.append("c").idx(), 2);
  EXPECT_EQ(stored(), (Texts{"a", "c"}));
}

TEST_P(Network, TakeoverWhileInDoubtGivesNoReceipt) {
  const Log log = open(1);
  proxy.order("cut-after fenced_append");
  EXPECT_THROW(log.append("a"), UnknownOutcome);
  EXPECT_EQ(take_over(2).last_idx(), 1);
  EXPECT_THROW(log.commit(), Refused);
  EXPECT_TRUE(log.latch().value().why.detail().in_doubt);
}

TEST_P(Network, AppendThatTimedOutAndLandsLateIsStoredOnce) {
  const Log log = open(1, 1s);
  proxy.order("hold fenced_append");
  EXPECT_THROW(log.append("a"), UnknownOutcome);
  log.append("b");
  proxy.order("free");
  EXPECT_EQ(stored(), (Texts{"a", "b"}));
}

TEST_P(Network, CancelledAppendIsUnknown) {
  const Log log = open(1);
  other().transact([&](Transaction& transaction) {
    transaction.query("LOCK fence_internal.entry");
    auto append = meanwhile([&] { log.append("a"); });
    ask("SELECT pg_cancel_backend(" + blocked() + ")");
    EXPECT_EQ(append.get(), "unknown");
  });
  EXPECT_EQ(log.commit().idx(), 1);
}

TEST_P(Network, EvictedConnectionEndsLatched) {  // pains 51, 52
  protect("epoch");
  set("evict_after", 100);
  const Log log = Log::open(watched(), "n", "k", 1);
  when(Trace::sending, "COMMIT", [&] { take_over(2).transact(increment()); });
  EXPECT_EQ(OUTCOME(log.transact(increment())), "refused ZF001");
  expect_latched(log, "refused ZF001");
  EXPECT_EQ(ask("SELECT n FROM item"), "1");
}

TEST_P(Network, LateCommitDoesNotUndoALaterChange) {
  set("evict_after", 100);
  const Log log = open(1, 1s);
  proxy.order("hold COMMIT");
  EXPECT_THROW(log.put("name", "old"), UnknownOutcome);
  log.put("name", "new");
  proxy.order("free");
  EXPECT_EQ(log.get("name"), "new");
}

TEST_P(Network, LateCommitDoesNotLandInTheNextSection) {
  protect("delegation");
  // As for a role that may not call it. Otherwise the pool ends the transaction before its COMMIT.
  ask("ALTER FUNCTION pg_terminate_backend RENAME TO unavailable");
  LockOptions options;
  options.poll = 1h;
  const Locks locks(connect(1, 1s), options);
  for (const std::string key : {"released", "release lost"}) {
    proxy.order("hold COMMIT");
    if (key != "released") {
      proxy.order("cut-before delegation_release");
    }
    EXPECT_THROW(locks.lock("n", key).transact(increment(key)), UnknownOutcome);
    const Lock next = locks.lock("n", key, 0ms);
    proxy.order("free");
    EXPECT_EQ(ask("SELECT count(*) FROM item"), "0") << key;
  }
}

TEST_P(Network, TransactionThatIsCutOffDoesNotBlockTheNextSection) {
  protect("delegation");
  set("evict_after", 100);
  const Locks locks(connect(1, 1s));
  proxy.order("hold vanishes");
  {
    const Lock lock = locks.lock("n", "k");
    EXPECT_EQ(OUTCOME(lock.transact([](Transaction& transaction) {
                increment()(transaction);
                transaction.query("SELECT 'vanishes'");
              })),
              "connection");
    EXPECT_EQ(lock.remaining(), 0ms);
  }
  locks.lock("n", "k").transact(increment());
  EXPECT_EQ(ask("SELECT n FROM item"), "1");
}

TEST_P(Network, SilencedAdmissionFreesItsRowAndKeepsItsShard) {
  ask("SELECT @shard_space_create('s', 1, 600000)");
  ask("CREATE TABLE item(id text PRIMARY KEY, n bigint NOT NULL)");
  ExecutorOptions options;
  options.space = options.address = "s";
  Executor executor(connect(1, 1s), options);
  executor.start();
  const Admission admission = executor.admit("k");
  admission.transact(increment());
  for (const Work& then : {increment(), Work(nothing), Work(give_up)}) {
    EXPECT_NE(OUTCOME(admission.transact(silenced(then))), "ok");
    AWAIT(row_is_free());
  }
  admission.transact(increment());
  EXPECT_EQ(ask("SELECT n FROM item"), "2");
}

TEST_P(Network, SilencedRollbackDoesNotBlockTheNextTransaction) {
  protect("epoch");
  const Log log = open(1, 1s);
  EXPECT_EQ(OUTCOME(log.transact(silenced(give_up))), "database");
  log.transact(increment());
  EXPECT_EQ(ask("SELECT n FROM item"), "1");
}

TEST_P(Network, OnlyTheStrandedTransactionIsTerminated) {
  protect("epoch");
  const Database database = connect(1, 1s);
  const Log log = Log::open(database, "n", "k", 1);
  std::string backend;
  EXPECT_EQ(OUTCOME(log.transact([&](Transaction& transaction) {
              backend = transaction.query("SELECT pg_backend_pid()").value().text();
              proxy.order("hold ROLLBACK");
              give_up(transaction);
            })),
            "database");
  proxy.order("silence");
  proxy.order("free");  // the session lives on without that transaction, as behind a pooler
  const std::string state = "SELECT state FROM pg_stat_activity WHERE pid = " + backend;
  AWAIT(ask(state) == "idle");
  log.transact(increment());
  log.transact(increment());
  EXPECT_EQ(sent.count("pg_terminate_backend"), 1);
  EXPECT_EQ(ask(state), "idle");
}

TEST_P(Network, OneSilentConnectionRetiresTheIdleOnes) {
  const Database database = connect(1, 1s);
  const Work silence_and_give_up = [&](Transaction& transaction) {
    proxy.order("silence");
    give_up(transaction);
  };
  use_at_once(database, 3);
  proxy.order("silence");
  EXPECT_EQ(OUTCOME(database.read("SELECT 1")), "connection");
  use_at_once(database, 3);
  EXPECT_EQ(OUTCOME(database.transact(silence_and_give_up)), "database");
  EXPECT_EQ(OUTCOME(database.read("SELECT 1")), "ok");
}

TEST_P(Network, FailedStartLeavesNoLease) {
  ask("SELECT @shard_space_create('s', 1)");
  ExecutorOptions options;
  options.space = options.address = "s";
  Executor executor(connect(1), options);
  proxy.order("cut-after executor_register");
  EXPECT_THROW(executor.start(), UnknownOutcome);
  EXPECT_EQ(ask("SELECT count(*) FROM @executors"), "0");
  executor.start();
  EXPECT_EQ(executor.shards().size(), 1U);
}

TEST_P(Network, GrantThatLandsLateGoesBack) {  // R16, R46
  const Locks locks(connect(1, 1s));
  proxy.order("hold delegation_grant");
  EXPECT_EQ(OUTCOME(locks.lock("n", "k", 0ms)), "unknown");
  proxy.order("free");
  AWAIT(sent.count("delegation_release") == 1 && ask("SELECT count(*) FROM @delegations") == "0");
  EXPECT_TRUE(locks.lock("n", "k").recovery()) << "as the lost answer may have said";
}

TEST_P(Network, LateGrantTakesNoLiveOneAlong) {  // R46
  const Locks locks(connect(1, 1s));
  proxy.order("hold delegation_grant");
  const Lock lock = locks.lock("n", "k");
  proxy.order("free");
  const int before = sent.count("delegation_renew_all");
  AWAIT(sent.count("delegation_renew_all") >= before + 2);
  EXPECT_EQ(sent.count("delegation_release"), 0);
  EXPECT_EQ(OUTCOME(lock.transact(nothing)), "ok");
}

TEST_P(Network, FailedRecallIsRepeatedAfterASecond) {  // R27
  ask("SELECT @delegation_grant('n', 'k', '" + admin.writer() + "', 60000, 0)");
  const Locks locks(connect(1));
  proxy.order("cut-before delegation_recall");
  const Instant begun = now();
  AWAIT(OUTCOME(locks.lock("n", "k", 0ms)) == "contended ZF016" &&
        sent.count("delegation_recall") == 2);
  EXPECT_GE(now() - begun, 1s);
}

TEST_P(Network, SteadyStateIsSilentAndARecallIsHeard) {
  set("recall_grace", 60000);
  LockOptions options;
  options.lease = 300s;
  const Locks locks(connect(1), options);
  locks.lock("n", "k").unlock();
  const auto is_silent = [&] {
    const int before = proxy.order("syncs");
    locks.lock("n", "k").unlock();
    let_pass(6 * options.poll);
    return proxy.order("syncs") == before;
  };
  AWAIT(is_silent());
  EXPECT_FALSE(Locks(admin).lock("n", "k").recovery());
}

TEST_P(Network, RecallIsHeardAfterTheListenerWasSilenced) {
  set("recall_grace", 60000);
  LockOptions options;
  options.lease = 300s;
  const Locks locks(connect(1), options);
  locks.lock("n", "k").unlock();
  const auto polls_no_more = [&] {
    const int before = sent.count("delegation_pending");
    let_pass(6 * options.poll);
    return sent.count("delegation_pending") == before;
  };
  AWAIT(polls_no_more());
  proxy.order("silence");
  EXPECT_FALSE(Locks(admin).lock("n", "k", 25s).recovery());
}

}  // namespace
}  // namespace fence::test
