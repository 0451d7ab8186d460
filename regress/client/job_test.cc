// Scheduled jobs: what the scenes (regress/client/scenes) cannot reach through an actor.
#include "regress/client/scene.h"

namespace fence::test {
namespace {

struct Jobs : Scene {
  Session open(const Database& database) {
    SessionOptions options;
    // No logger's error may end the work or replace its error.
    options.log = [this](const std::string& line) {
      logged.add(line);
      throw std::runtime_error("the logger has failed");
    };
    return Session(database, options);
  }
  static Schedule every(Duration interval) { return {std::nullopt, interval}; }
  static void succeed(Owner& /*owner*/) {}
  static void fail(Transaction& /*transaction*/) { throw Busy("failed"); }

  Events logged;
};
ON_BOTH(Jobs);

TEST_P(Jobs, TickIsDoneOnlyIfTheJobSucceeds) {
  const Session session = open(admin);
  const auto roll_finish_back = [](Owner& owner) {
    OUTCOME(owner.transact([&](Transaction& transaction) {
      owner.finish(transaction);
      fail(transaction);
    }));
    owner.transact(nothing);
  };
  EXPECT_EQ(OUTCOME(session.once("n", "k", -5, roll_finish_back)), "programming");
  EXPECT_EQ(OUTCOME(session.once("n", "k", -5, [](Owner& owner) { owner.log().close(); })),
            "refused");
  EXPECT_TRUE(session.once("n", "k", -5, [](Owner& owner) { OUTCOME(owner.transact(fail)); }));
  EXPECT_FALSE(session.once("n", "k", -5, succeed));
  EXPECT_TRUE(session.once("n", "k", 2, [](Owner& owner) {
    owner.finish();
    owner.release();
  }));
  EXPECT_EQ(session.acquire("n", "k").log().get("fence.tick"), "2");
}

TEST_P(Jobs, FinishDecidesAlthoughATransactionIsLeftOpen) {
  const Session session = open(admin);
  for (const bool commits : {false, true}) {
    Barrier inside;
    std::future<std::string> left_open;
    const auto job = [&](Owner& owner) {
      OUTCOME(owner.transact([&](Transaction& transaction) {
        owner.finish(transaction);
        commits ? nothing(transaction) : fail(transaction);
      }));
      left_open = meanwhile([&, log = owner.log()] {
        log.transact([&](Transaction& /*transaction*/) { inside.pass(); });
      });
      AWAIT(inside.reached);
    };
    EXPECT_EQ(OUTCOME(session.once("n", "k", 1, job)), commits ? "ok" : "programming");
    inside.open = true;
    EXPECT_NE(left_open.get(), "ok");
  }
  EXPECT_FALSE(session.once("n", "k", 1, succeed));
}

TEST_P(Jobs, WaiterDoesNotRepeatARunThatOutlastsTheInterval) {
  const Session session = open(other());
  std::optional<Owner> run;
  AcquireOptions options;
  options.on_wait = [&](const Waiting& /*waiting*/) {
    let_pass(1s);
    run.value().finish();
    run.reset();
  };
  const Session waiter = open(watched());
  // The run begins after the waiter's call, however slow the machine is.
  when(Trace::sending, "fence_", [&] { run = session.acquire_if_due("n", "k", every(1h)); });
  options.wait = 1min;
  EXPECT_FALSE(waiter.acquire_if_due("n", "k", every(1s), options));
}

TEST_P(Jobs, OvertakenTickIsLoggedUnlessThereIsACallback) {
  const Session session = open(admin);
  EXPECT_TRUE(session.once("n", "k", -1, succeed));
  EXPECT_FALSE(session.once("n", "k", -1, succeed));
  EXPECT_FALSE(session.once("n", "k", -2, succeed));
  int64_t told = 0;
  EXPECT_FALSE(session.once("n", "k", {-3, 1h}, succeed, {}, [&](int64_t tick) { told = tick; }));
  EXPECT_EQ(std::exchange(told, 0), -1);
  EXPECT_FALSE(session.acquire_if_due("n", "k", {-4, {}}, {}, [&](int64_t tick) { told = tick; }));
  EXPECT_EQ(told, -1);
  EXPECT_EQ(logged.all(), Texts{R"(skipped tick -2 of the key "k" of namespace "n", )"
                                "because the later tick -1 is done"});
}

TEST_P(Jobs, SkipIsLoggedIfTheCallerItselfHoldsTheKey) {
  const Session session = open(admin);
  EXPECT_TRUE(session.once("n", "k", 1, succeed));
  const Owner outer = session.acquire("n", "k");
  AcquireOptions options;
  options.wait = 0ms;
  EXPECT_FALSE(session.once("n", "k", 1, succeed, options));
  EXPECT_EQ(logged.count("because it is done; the caller itself holds the key"), 1);
}

TEST(Tick, IsWholeUnixSecondsRoundedDown) {
  EXPECT_EQ(tick_of(std::chrono::system_clock::time_point(2900ms)), 2);
  EXPECT_EQ(tick_of(std::chrono::system_clock::time_point(-100ms)), -1);
}

TEST(Tick, HasADateIfItIsAMidnightUpToTheYear9999) {
  EXPECT_EQ(tick_text(1'000'080'000), "1000080000 (2001-09-10)");
  EXPECT_EQ(tick_text(253'402'214'400), "253402214400 (9999-12-31)");
  for (const int64_t tick : {999'993'600L, 1'000'080'001L, 253'402'300'800L, -86'400L}) {
    EXPECT_EQ(tick_text(tick), std::to_string(tick));
  }
}

TEST_P(Jobs, BadArgumentsAreRejected) {
  const Session session = open(admin);
  EXPECT_EQ(OUTCOME(session.once("n", "k", Schedule(), succeed)), "programming ZF010");
  EXPECT_EQ(OUTCOME(session.acquire_if_due("n", "k", every(0ms))), "programming ZF010");
  EXPECT_EQ(OUTCOME(session.acquire_if_due("n", "k", {}).value().finish()), "programming");
  EXPECT_TRUE(session.once("n", "k", every(Duration::max()), succeed));
  EXPECT_FALSE(session.once("n", "k", every(Duration::max()), succeed));
  session.acquire("n", "k").log().put("fence.tick", "noon");
  EXPECT_THROW(session.once("n", "k", 1, succeed), ProgrammingError);
}

struct CutOffJobs : Jobs {
  Proxy proxy;
};
ON(CutOffJobs, Engine::postgresql);

TEST_P(CutOffJobs, MarkWhoseReplyIsLostCountsAfterALoss) {
  const Session session = open(watched({}, through(proxy)));
  proxy.order("cut-after fence_finish");
  when(Trace::sending, "fence_finish", [&] {
    when(Trace::sending, "fence_finish", [&] {
      AWAIT(ask("SELECT count(*) FROM @fenced_values WHERE name = 'fence.tick'") == "1");
      take_over(7);
    });
  });
  EXPECT_TRUE(session.once("n", "k", 1, succeed));
  EXPECT_EQ(sent.count("fence_finish"), 2);
}

}  // namespace
}  // namespace fence::test
