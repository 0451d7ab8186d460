// max_stall: what the scenes (regress/client/scenes) cannot reach through an actor.
#include <map>

#include "regress/client/scene.h"

namespace fence::test {
namespace {

struct Stalls : Scene {
  Session open(Duration lease, std::optional<Duration> max_stall) {
    SessionOptions options;
    options.lease = lease;
    options.log = [this](const std::string& line) { logged.add(line); };
    return {admin, options, max_stall};
  }
  Events logged;
};
ON_BOTH(Stalls);

TEST_P(Stalls, LessThanTheLeaseIsRefused) {
  for (const Duration time : {Duration::min(), 0ms, 29999ms}) {
    EXPECT_EQ(OUTCOME(open(30s, time)), "programming ZF010");
    EXPECT_EQ(OUTCOME(Owner::acquire(admin, "n", "k", {}, 0ms, time)), "programming ZF010");
    EXPECT_EQ(OUTCOME(Owner::try_acquire(admin, "n", "k", {}, 0ms, time)), "programming ZF010");
  }
  EXPECT_EQ(ask("SELECT count(*) FROM @oplog_status"), "0");
  for (const Duration time : {30000ms, Duration::max() - 1ms, Duration::max()}) {
    EXPECT_TRUE(Owner::try_acquire(admin, "n", "k", {}, 0ms, time));
  }
}

// A closed log is a loss that needs no waiting, and no successor that would evict.
TEST_P(Stalls, LossEndsATransactionThatHangsBeforeOrAfterAStatement) {
  protect("epoch");
  const Session session = open(1h, 1h);
  for (const Work& work : {Work(nothing), increment()}) {
    const Owner owner = session.acquire("n", "k");
    Barrier hanging;
    auto hung = meanwhile([&] {
      owner.transact([&](Transaction& transaction) {
        work(transaction);
        hanging.pass();
        EXPECT_EQ(OUTCOME(transaction.query("SELECT 1")), "connection");
      });
    });
    AWAIT(hanging.reached);
    owner.log().close();
    EXPECT_EQ(OUTCOME(admin.query(on_sqlite() ? "CREATE TABLE IF NOT EXISTS free(n)"
                                              : "ALTER TABLE item ALTER n SET DEFAULT 0")),
              "ok");
    hanging.open = true;
    EXPECT_EQ(hung.get(), "refused");
  }
  EXPECT_EQ(ask("SELECT count(*) FROM item"), "0");
}

TEST_P(Stalls, LossCancelsAStatementAndEndsItsTransactionAlthoughTheErrorIsCaught) {
  protect("epoch");
  Options patient;
  patient.timeout = 35s;  // longer than AWAIT, so that only the loss can end the statement in time
  Barrier sending;
  sending.open = true;
  when(Trace::sending, "endless", [&] { sending.pass(); });
  const Owner owner = Owner::acquire(watched(patient), "n", "k", {}, std::nullopt, 1h);
  Barrier hanging;
  auto hung = meanwhile([&] {
    owner.transact([&](Transaction& transaction) {
      increment()(transaction);
      transaction.query("SAVEPOINT s");  // so that the error alone frees no row on PostgreSQL
      EXPECT_EQ(OUTCOME(transaction.query(
                    on_sqlite() ? "WITH RECURSIVE endless(i) AS (SELECT 1 UNION ALL SELECT i + 1"
                                  " FROM endless) SELECT count(*) FROM endless"
                                : "SELECT pg_sleep(60) AS endless")),
                "connection");
      hanging.pass();
    });
  });
  AWAIT(sending.reached);
  owner.log().close();
  AWAIT(hanging.reached);
  EXPECT_EQ(OUTCOME(admin.query("DROP TABLE item")), "ok");
  hanging.open = true;
  EXPECT_EQ(hung.get(), "refused");
}

TEST_P(Stalls, WithoutALimitALossLeavesTheTransactionToItsThread) {
  for (const auto& max_stall : {std::optional<Duration>(), std::optional(Duration::max())}) {
    const Session session = open(1h, max_stall);
    const Owner owner = session.acquire("n", "k");
    const auto work = [&](Transaction& transaction) {
      owner.log().close();
      EXPECT_EQ(OUTCOME(transaction.query("SELECT 1")), "ok");
    };
    EXPECT_EQ(OUTCOME(owner.transact(work)), "refused");
  }
}

// On SQLite, an open transaction would keep the other keys from being renewed.
struct StallClocks : Stalls {
  static constexpr Duration lease = 2s;
  static constexpr Duration max_stall = 3s;
};
ON(StallClocks, Engine::postgresql);

// Each kind of work has a key, and returns a time at or after which it has last made progress.
TEST_P(StallClocks, OnlyProgressRestartsThem) {
  const auto later = [] {
    let_pass(lease / 2);
    return now();
  };
  const auto until_lost = [](const Owner& owner, const Action& step) {
    AWAIT(outcome(step) != "ok" || owner.loss());
    return Instant();
  };
  const auto once = [&](const Action& step) {
    const Instant before = later();
    outcome(step);
    return before;
  };
  const Instant began = now();
  const std::map<std::string, std::function<Instant(const Owner&)>> kinds = {
      {"acquire", [&](const Owner& /*owner*/) { return began; }},
      {"progress", [&](const Owner& owner) { return once([&] { owner.progress(); }); }},
      {"append", [&](const Owner& owner) { return once([&] { owner.log().append("a"); }); }},
      {"assertion",
       [&](const Owner& owner) {
         return once([&] { owner.transact([](Transaction& open) { open.query("SELECT no"); }); });
       }},
      {"commit",
       [&](const Owner& owner) {
         Instant before;
         owner.transact([&](Transaction& /*open*/) { before = later(); });
         return before;
       }},
      {"wait",
       [&](const Owner& owner) {
         const Instant end = now() + max_stall + lease / 2;
         owner.wait_for_loss(max_stall + lease / 2);
         return end;
       }},
      {"reads",
       [&](const Owner& owner) {
         return until_lost(owner, [log = owner.log()] {
           log.check();
           log.get("name");
           log.commit();
         });
       }},
      {"statements",
       [&](const Owner& owner) {
         const auto work = [&](Transaction& open) {
           until_lost(owner, [&] { open.query("SELECT 1"); });
         };
         EXPECT_EQ(OUTCOME(owner.transact(work)), "refused");
         return Instant();
       }},
  };
  const Session session = open(lease, max_stall);
  std::vector<std::future<std::string>> running;
  running.reserve(kinds.size());
  for (const auto& kind : kinds) {
    running.push_back(meanwhile([&] {
      SCOPED_TRACE(kind.first);
      const Owner owner = session.acquire("n", kind.first);
      const Instant progressed = kind.second(owner);
      const std::string line = '"' + kind.first + R"(" of namespace "n", whose work has stalled)";
      AWAIT(logged.count(line) > 0 || owner.loss());
      EXPECT_GE(now(), progressed + max_stall);
      // Although this wait would be progress.
      const Error loss = owner.wait_for_loss(10s).value_or(DatabaseError("no loss"));
      EXPECT_EQ(OUTCOME(loss.raise()), "refused");
      EXPECT_NE(std::string(loss.what()).find("stalled"), std::string::npos) << loss.what();
      EXPECT_EQ(logged.count(line), 1);
    }));
  }
  for (auto& one : running) {
    EXPECT_EQ(one.get(), "ok");
  }
}

}  // namespace
}  // namespace fence::test
