// Leases of shards: how they are counted, lost and routed by.
#include "client/src/shard/lease.h"
#include "regress/client/scene.h"

namespace fence::test {
namespace {

Instant at(int64_t ms) { return Instant(Duration(ms)); }

Json answer(int incarnation, int revision, int epoch) {
  return Json(json_pack("{s:s, s:i, s:i, s:[{s:i, s:i}]}", "remaining_ms", "900", "incarnation",
                        incarnation, "revision", revision, "shards", "shard", 0, "epoch", epoch));
}

TEST(Lease, IsCountedFromTheSendAndRenewedAtAThird) {  // L57
  Lease lease;
  lease.apply(answer(1, 1, 0), at(1000), at(1800));
  EXPECT_EQ(lease.renewal(), at(1300));
  EXPECT_TRUE(lease.is_alive(at(1899)));
  EXPECT_FALSE(lease.is_alive(at(1900)));
}

TEST(Lease, OlderAnswerIsIgnoredWhole) {  // L56
  Lease lease;
  lease.apply(answer(1, 5, 3), at(1000), at(1001));
  EXPECT_FALSE(lease.apply(answer(1, 4, 2), at(1100), at(1101)));
  EXPECT_EQ(lease.epochs().at(0), 3);
  EXPECT_EQ(lease.deadline(), at(1900));
  EXPECT_TRUE(lease.apply(answer(2, 1, 4), at(1200), at(1201)));
  EXPECT_FALSE(lease.apply(answer(1, 9, 3), at(1300), at(1301)));
  EXPECT_EQ(lease.epochs().at(0), 4);
  EXPECT_TRUE(lease.apply(answer(1, 9, 3), at(2101), at(2102)));
}

struct Executors : Scene {
  Executors() {
    options.space = "s";
    options.address = "here";
    options.rebalance = false;
    options.drain = 30s;
    options.on_gained = [this](const std::vector<Shard>& shards) {
      events.add("gained " + std::to_string(shards.size()));
    };
    options.on_lost = [this](const std::vector<Shard>& shards) {
      events.add("lost " + std::to_string(shards.size()));
    };
  }
  ~Executors() override { barrier.open = looks.open = true; }

  // Until `looks` opens, the executor learns of a change only from the test's own renew().
  void hold_looks() {
    when(Trace::sending, "shard_revision", [this] { looks.pass(); });
  }

  void start(int shards, int lease_ms = 600000) {
    ask("SELECT @shard_space_create('s', " + std::to_string(shards) + ", " +
        std::to_string(lease_ms) + ", 600000)");
    executor = std::make_unique<Executor>(watched(), options);
    executor->start();
  }
  // Another one, which never renews.
  void join(const std::string& address) {
    ask("SELECT @executor_register('s', '" + other().writer() + "', '" + admin.writer() + "', '" +
        address + "')");
    ask("SELECT @shard_rebalance('s')");
  }
  std::string key_of_shard(const std::string& where) {
    const std::string shard = ask("SELECT shard FROM @shard_assignments WHERE " + where);
    std::string key = "k";
    while (key.size() < 99 && ask("SELECT @shard_of('s', '" + key + "')") != shard) {
      key += "k";
    }
    return key;
  }

  Events events;
  Barrier barrier;
  Barrier looks;
  ExecutorOptions options;
  std::unique_ptr<Executor> executor;
};
ON_BOTH(Executors);

TEST_P(Executors, StartReturnsAfterTheSweepAndStopEndsTheLease) {
  EXPECT_EQ(OUTCOME(Executor(admin, options).start()), "programming ZF012");
  EXPECT_THROW(Executor(admin, options).admit("k"), ProgrammingError);
  start(4);
  EXPECT_EQ(events.all(), Texts{"gained 4"});
  executor->admit("k").open("n").append("a");
  const Log log = executor->admit("k").open("n");
  EXPECT_EQ(sent.count("oplog_metadata_upsert"), 1);
  executor->stop();
  EXPECT_EQ(events.all(), (Texts{"gained 4", "lost 4"}));
  EXPECT_EQ(ask("SELECT count(*) FROM @executors"), "0");
  expect_latched(log, "refused ZF021");
  EXPECT_THROW(executor->admit("k"), Refused);
  EXPECT_THROW(executor->start(), ProgrammingError);
}

TEST_P(Executors, LateAnswerCountsFromTheSend) {  // L57; pain 22
  when(Trace::answered, "executor_register", [] { let_pass(300ms); });
  start(1);
  EXPECT_LE(executor->remaining(), 600s - 300ms);
  when(Trace::answered, "executor_renew", [] { let_pass(300ms); });
  executor->renew();
  EXPECT_LE(executor->remaining(), 600s - 300ms);
}

TEST_P(Executors, OvertakenAnswerBringsNoShardBack) {  // L56
  hold_looks();
  start(2);
  when(Trace::answered, "executor_renew", [&] { barrier.pass(); });
  auto slow = meanwhile([&] { executor->renew(); });
  AWAIT(barrier.reached);
  join("there");
  const std::string key = key_of_shard("next IS NOT NULL");
  executor->renew();
  AWAIT(!executor->owns(key));
  barrier.open = true;
  EXPECT_EQ(slow.get(), "ok");
  EXPECT_FALSE(executor->owns(key));
}

TEST_P(Executors, RevokedShardGoesInOrderAndAlone) {  // pain 42
  std::string key;
  options.on_lost = [&](const std::vector<Shard>&) {
    events.add("told: " + OUTCOME(executor->admit(key)));
  };
  hold_looks();
  start(2);
  join("there");
  key = key_of_shard("next IS NOT NULL");
  const Log kept = executor->admit(key_of_shard("next IS NULL")).open("n");
  std::optional admission = executor->admit(key);
  const Log log = admission->open("n");
  when(Trace::sending, "shard_release",
       [&] { events.add(log.latch() ? "released behind the latch" : "released"); });
  executor->renew();
  AWAIT(events.count("told") == 1);
  let_pass(100ms);
  events.add("drained: " + OUTCOME(log.append("last")));
  admission.reset();
  AWAIT(!executor->owns(key));
  EXPECT_EQ(events.all(),
            (Texts{"gained 2", "told: refused ZF002", "drained: ok", "released behind the latch"}));
  EXPECT_EQ(ask("SELECT shards FROM @executors WHERE address = 'there'"), "1");
  expect_latched(log, "refused ZF002");
  EXPECT_EQ(OUTCOME(kept.append("goes on")), "ok");
  looks.open = true;
  executor->stop();
}

TEST_P(Executors, LapseClosesAdmissionAndLeavesWritesToTheEpoch) {  // L58; pain 27
  Barrier sweeper;  // so that admit() has only the clock to go by
  options.on_gained = [&](const std::vector<Shard>&) { sweeper.pass(); };
  when(Trace::sending, "executor_renew", [&] { barrier.pass(); });
  auto starting = meanwhile([&] { start(1, 2000); });
  AWAIT(sweeper.reached);
  std::optional admission = executor->admit("k");
  const Log log = admission->open("n");
  AWAIT(barrier.reached && executor->remaining() == 0ms);
  const int before = sent.count();
  EXPECT_EQ(OUTCOME(executor->admit("k")), "refused ZF021");
  EXPECT_EQ(sent.count(), before);
  EXPECT_TRUE(executor->owns("k"));
  sweeper.open = true;
  AWAIT(events.count("lost") == 1);
  EXPECT_EQ(OUTCOME(log.append("under way")), "ok");
  admission.reset();
  AWAIT(log.latch().has_value());
  expect_latched(log, "refused ZF021");
  barrier.open = true;
  AWAIT(OUTCOME(executor->admit("k").open("n").append("again")) == "ok");
  EXPECT_EQ(stored(), (Texts{"under way", "again"}));
  executor->stop();
}

TEST_P(Executors, RefusedRenewalLatchesAndThrowsNoSuccessorOut) {
  options.on_error = [&](const std::exception& error) { events.add(error.what()); };
  start(1);
  const Log log = executor->admit("k").open("n");
  when(Trace::sending, "executor_register", [&] { barrier.pass(); });
  join("here");
  EXPECT_EQ(OUTCOME(executor->renew()), "refused ZF021");
  EXPECT_EQ(OUTCOME(executor->admit("k")), "refused ZF021");
  AWAIT(log.latch().has_value());
  expect_latched(log, "refused ZF021");
  barrier.open = true;
  AWAIT(events.count("ZF012") > 0);
  EXPECT_TRUE(executor->shards().empty());
}

TEST_P(Executors, DrainIsBounded) {
  options.drain = 50ms;
  start(1);
  const Admission admission = executor->admit("k");
  executor->stop();
  const int before = sent.count();
  EXPECT_TRUE(admission.open("n").latch());
  EXPECT_THROW(admission.transact(nothing), Refused);
  EXPECT_EQ(sent.count(), before);
}

TEST_P(Executors, SlowSweepHoldsUpNoRenewalAndChangesCoalesce) {  // L61; pain 5
  options.on_lost = [&, tell = options.on_lost](const std::vector<Shard>& shards) {
    tell(shards);
    barrier.pass();
  };
  start(12, 3000);
  const auto join_for_long = [&](const std::string& address) {
    ask("SELECT @shard_space_create('s', 12, 600000, 600000)");
    join(address);
    executor->renew();
  };
  join("second");
  AWAIT(barrier.reached);
  const int before = sent.count("executor_renew");
  AWAIT(sent.count("executor_renew") >= before + 4);
  EXPECT_EQ(executor->shards().size(), 6U);
  for (const char* address : {"third", "fourth", "fifth", "sixth", "seventh"}) {
    join_for_long(address);
  }
  const size_t gone = 6 - executor->shards().size();
  barrier.open = true;
  AWAIT(sent.count("shard_release") > 0);
  EXPECT_EQ(events.count("lost"), 2);
  EXPECT_EQ(events.all().at(2), "lost " + std::to_string(gone));
}

TEST_P(Executors, RefusalIsReportedAndTheShardMintedAboveIt) {
  start(1);
  take_over(7);
  EXPECT_TRUE(executor->admit("k").open("n").latch());
  AWAIT(events.count("gained") == 2);
  const Log log = executor->admit("k").open("n");
  EXPECT_EQ(log.epoch(), 8);
  EXPECT_EQ(OUTCOME(log.append("a")), "ok");
}

TEST_P(Executors, RefusedShardIsGivenUp) {
  hold_looks();
  start(1);
  ask("SELECT @fence_namespace_set('n', 'required', false, 's')");
  protect("shard");
  executor->admit("k").transact(increment());
  join("here");
  EXPECT_EQ(OUTCOME(executor->admit("k").transact(increment())), "refused ZF001");
  EXPECT_THROW(executor->admit("k"), Refused);
  EXPECT_EQ(ask("SELECT n FROM item"), "1");
}

struct ThreeExecutors : Executors {};
ON(ThreeExecutors, Engine::postgresql);

// The first is frozen only in its transaction, so another process takes its address.
TEST_P(ThreeExecutors, HeirWritesTheRowOfOneThatIsFrozenInATransaction) {
  start(1);
  ask("SELECT @fence_namespace_set('n', 'required', false, 's')");
  protect("shard");
  executor->admit("k").transact(increment());
  auto frozen = meanwhile([&] {
    executor->admit("k").transact([&](Transaction& transaction) {
      increment()(transaction);
      barrier.pass();
    });
  });
  AWAIT(barrier.reached);
  Executor heir(other(), {"s", "here", {}, {}, {}});
  Executor third(other(), {"s", "there", {}, {}, {}});
  heir.start();
  third.start();
  auto written = meanwhile([&] { heir.admit("k").transact(increment()); });
  EXPECT_EQ(written.wait_for(30s), std::future_status::ready);
  barrier.open = true;
  EXPECT_EQ(written.get(), "ok");
  EXPECT_NE(frozen.get(), "ok");
  EXPECT_EQ(ask("SELECT n FROM item"), "2");
  EXPECT_EQ(ask("SELECT count(*) FROM @executors WHERE remaining_ms > 0"), "2");
}

TEST_P(Executors, CallbacksMayStopItAndThrow) {
  options.on_gained = options.on_lost = [&](const std::vector<Shard>&) {
    executor->stop();
    throw 7;
  };
  options.on_error = [&](const std::exception&) {
    executor->stop();
    events.add("told");
    throw 8;
  };
  start(1);
  executor->stop();
  EXPECT_EQ(events.all(), Texts(2, "told"));
  EXPECT_EQ(ask("SELECT count(*) FROM @executors"), "0");
}

TEST_P(Executors, CallbackMayDestroyIt) {
  options.on_gained = [&](const std::vector<Shard>&) { executor.reset(); };
  when(Trace::answered, "executor_deregister", [&] { barrier.reached = true; });
  start(1);
  AWAIT(barrier.reached);
  EXPECT_EQ(ask("SELECT count(*) FROM @executors"), "0");
}

TEST_P(Executors, StopWaitsForTheCallback) {
  options.on_lost = [&](const std::vector<Shard>&) { barrier.pass(); };
  start(1);
  auto first = meanwhile([&] { executor->stop(); });
  auto second = meanwhile([&] { executor->stop(); });
  AWAIT(barrier.reached);
  EXPECT_EQ(first.wait_for(50ms), std::future_status::timeout);
  EXPECT_EQ(second.wait_for(0ms), std::future_status::timeout);
  barrier.open = true;
}

TEST_P(Executors, StopWaitsInTheCallbackOfAnother) {
  start(1);
  ask("SELECT @shard_space_create('outer', 1)");
  ExecutorOptions outer;
  outer.space = outer.address = "outer";
  outer.on_gained = [&](const std::vector<Shard>&) {
    executor.reset();
    events.add("stopped behind " + std::to_string(sent.count("executor_deregister")));
  };
  Executor(admin, outer).start();
  EXPECT_EQ(events.all().back(), "stopped behind 1");
}

TEST_P(Executors, RouterOutlastsItsCallbackAndRepeatsNothingInDoubt) {
  start(1);
  auto router = std::make_unique<Router>(admin, "s");
  int tried = 0;
  const auto deliver = [&](const Route&) {
    router.reset();
    (++tried == 1 ? Refused("not stored") : doubted(Refused("perhaps stored"))).raise();
  };
  EXPECT_THROW(router->send("k", deliver), Refused);
  EXPECT_EQ(tried, 2);
}

TEST_P(Executors, RouterFollowsARefusal) {  // L46
  start(1);
  const Router router(admin, "s");
  executor->stop();
  join("there");
  Texts tried;
  router.send("k", [&](const Route& route) {
    tried.push_back(route.address + " at " + std::to_string(route.shard.epoch));
    if (route.address == "here") {
      executor->admit("k");
    }
  });
  EXPECT_EQ(tried, (Texts{"here at 0", "there at 1"}));
}

TEST_P(Executors, RouterBacksOffAndGivesUp) {
  start(1);
  const Router router(admin, "s", {4, 30ms, 1s});
  std::vector<Instant> times;
  const auto deliver = [&](const Route&) {
    times.push_back(now());
    throw ConnectionError("nobody there");
  };
  EXPECT_THROW(router.send("k", deliver), ConnectionError);
  ASSERT_EQ(times.size(), 4U);
  EXPECT_GE(times[1] - times[0], 30ms);
  EXPECT_GE(times[3] - times[2], 120ms);
  executor->stop();
  EXPECT_THROW(router.send("k", deliver), Busy);
}

}  // namespace
}  // namespace fence::test
