// Record locks: what is kept, given back and refused.
#include "client/src/json.h"
#include "client/src/ring.h"
#include "regress/client/scene.h"

namespace fence::test {
namespace {

TEST(Ring, GoldenVectors) {  // R5
  const auto vectors = Json(json_load_file("regress/conformance/vectors/ring_hash.json",
                                           JSON_ALLOW_NUL, nullptr))["homes"]
                           .elements();
  ASSERT_GT(vectors.size(), 50U);
  for (const Json& vector : vectors) {
    Texts homes;
    for (const Json& home : vector["homes"].elements()) {
      homes.push_back(home.text());
    }
    EXPECT_EQ(home_among(homes, vector["scope"].text(), vector["key"].text()),
              vector["home"].text());
  }
}

struct RecordLocks : Scene {
  RecordLocks() {
    protect("delegation");
    set("recall_grace", 60000);  // a key that moves was given back
  }
  void grant_to_another(int wait_ms = 0) {
    ask("SELECT @delegation_grant('n', 'k', '" + admin.writer() + "', 300000, " +
        std::to_string(wait_ms) + ")");
  }
  std::string held() { return ask("SELECT count(*) FROM @delegations"); }
  LockOptions options;
};
ON_BOTH(RecordLocks);

TEST_P(RecordLocks, OneGrantServesManySectionsBeyondItsLease) {  // R8
  options.lease = 3s;
  const Locks locks(watched(), options);
  const std::string token = locks.lock("n", "k").token();
  for (int section = 0; section < 25; ++section) {
    let_pass(140ms);
    const Lock lock = locks.lock("n", "k");
    EXPECT_EQ(lock.token(), token);
    lock.transact(increment());
  }
  EXPECT_EQ(sent.count("delegation_grant"), 1);
  EXPECT_EQ(ask("SELECT n FROM item"), "25");
}

TEST_P(RecordLocks, LockingAgainSendsNothing) {
  options.poll = 1h;
  options.listen = false;
  std::atomic<bool> polled = false;
  when(Trace::answered, "delegation_pending", [&] { polled = true; });
  const Locks locks(watched(), options);
  locks.lock("n", "k").unlock();
  AWAIT(polled);
  const int64_t before = statements();
  for (int i = 0; i < 1000; ++i) {
    locks.lock("n", "k").unlock();
  }
  EXPECT_EQ(statements(), before);
}

TEST_P(RecordLocks, HoldersAndTheirThreadsLoseNoUpdate) {
  const Locks holders[] = {Locks(other()), Locks(other()), Locks(other())};
  std::vector<std::future<std::string>> threads;
  for (int thread = 0; thread < 6; ++thread) {
    threads.push_back(meanwhile([&, thread] {
      for (int i = 0; i < 30; ++i) {
        holders[thread % 3].lock("n", "k", 30s).transact(increment());
      }
    }));
  }
  for (auto& thread : threads) {
    EXPECT_EQ(thread.get(), "ok");
  }
  EXPECT_EQ(ask("SELECT n FROM item"), "180");
}

TEST_P(RecordLocks, RecalledKeyGoesBackOnceWhenItsSectionEnds) {
  const Locks locks(watched());
  Lock lock = locks.lock("n", "k");
  let_pass(1100ms);  // behind the polls that follow any grant
  auto waiter = meanwhile([&] { EXPECT_FALSE(Locks(other()).lock("n", "k", 5s).recovery()); });
  AWAIT(lock.recalled());
  lock.transact(increment());
  EXPECT_EQ(sent.count("delegation_release"), 0);
  lock.unlock();
  EXPECT_EQ(waiter.get(), "ok");
  EXPECT_EQ(sent.count("delegation_release"), 1);
  EXPECT_THROW(lock.transact(nothing), ProgrammingError);
}

TEST_P(RecordLocks, WaitThatIsOverAsksNoMoreAndRecallsOnce) {  // R15, R27
  grant_to_another();
  const Locks locks(watched());
  for (int asked = 1; asked <= 5; ++asked) {
    EXPECT_THROW((void)locks.lock("n", "k", 3ms), Contended);
    EXPECT_EQ(sent.count("delegation_grant"), asked);
  }
  EXPECT_EQ(OUTCOME(locks.lock("n", "k", 200ms)), "contended ZF016");
  EXPECT_EQ(sent.count("delegation_recall"), 1);
}

TEST_P(RecordLocks, RevokedLockLatches) {  // pains 45, 68
  set("recall_grace", 0);
  const Locks locks(watched());
  Lock lock = locks.lock("n", "k");
  grant_to_another(30000);
  EXPECT_EQ(OUTCOME(lock.transact(increment())), "refused ZF008");
  EXPECT_EQ(OUTCOME(lock.transact(increment())), "refused ZF008");
  EXPECT_EQ(sent.count("BEGIN"), 1);
  EXPECT_EQ(lock.remaining(), 0ms);
  const std::string old = lock.token();
  lock.unlock();
  EXPECT_TRUE(locks.lock("n", "k").recovery());
  EXPECT_FALSE(locks.lock("n", "k").recovery());
  EXPECT_GT(locks.lock("n", "k").token(), old);
}

TEST_P(RecordLocks, GrantBehindItsLeaseIsHandedBack) {  // R35
  options.lease = 1s;
  const Locks locks(watched(), options);
  when(Trace::sending, "delegation_grant", [] { let_pass(1s); });
  EXPECT_EQ(OUTCOME(locks.lock("n", "k")), "refused ZF008");
  EXPECT_EQ(OUTCOME(grant_to_another()), "ok");
  when(Trace::answered, "delegation_grant", [] { let_pass(1s); });
  EXPECT_EQ(OUTCOME(locks.lock("n", "other")), "refused ZF008");
}

TEST_P(RecordLocks, RecoveryOutlastsAGrantThatWasHandedBack) {
  ask("SELECT @delegation_grant('n', 'k', '" + admin.writer() + "', 100, 0)");
  options.lease = 1s;
  const Locks locks(watched(), options);
  when(Trace::sending, "delegation_grant", [] { let_pass(1s); });
  EXPECT_EQ(OUTCOME(locks.lock("n", "k")), "refused ZF008");
  EXPECT_TRUE(locks.lock("n", "k").recovery());
}

TEST_P(RecordLocks, LateGrantCountsFromTheSend) {  // R36
  when(Trace::answered, "delegation_grant", [] { let_pass(300ms); });
  EXPECT_LE(Locks(watched()).lock("n", "k").remaining(), options.lease - 300ms);
}

TEST_P(RecordLocks, LapseNeedsNoAnswerAndIsNotUndoneByOne) {  // pain 44
  options.lease = 1500ms;
  Barrier keeper;
  when(Trace::answered, "delegation_renew_all", [&] { keeper.pass(); });
  const Locks locks(watched(), options);
  const Lock lock = locks.lock("n", "k");
  AWAIT(lock.remaining() == 0ms);
  keeper.open = true;
  AWAIT(sent.count("delegation_renew_all") >= 2);
  EXPECT_EQ(OUTCOME(lock.transact(increment())), "refused ZF008");
  EXPECT_EQ(sent.count("BEGIN"), 0);
}

TEST_P(RecordLocks, RecallAtWhoIsNotTheHolderIsAnError) {  // R53
  const Locks locks(watched());
  locks.lock("n", "k").unlock();
  EXPECT_EQ(OUTCOME(Locks(admin).give_back("n", "k")), "refused ZF008");
  EXPECT_EQ(held(), "1");
  locks.give_back("n", "k");
  AWAIT(held() == "0");
}

TEST_P(RecordLocks, KeyThatIsBeingGivenBackIsNotContended) {
  Barrier keeper;
  when(Trace::sending, "delegation_release", [&] { keeper.pass(); });
  const Locks locks(watched());
  locks.lock("n", "k").unlock();
  locks.give_back("n", "k");
  AWAIT(keeper.reached);
  auto next = meanwhile([&] { (void)locks.lock("n", "k", 0ms); });
  next.wait_for(100ms);
  keeper.open = true;
  EXPECT_EQ(next.get(), "ok");
}

TEST_P(RecordLocks, WhatIsKeptIsBounded) {
  options.most_kept = 3;
  Locks locks(watched(), options);
  for (int key = 0; key < 20; ++key) {
    locks.lock("n", std::to_string(key)).unlock();
  }
  AWAIT(held() == "3");
  EXPECT_EQ(ask("SELECT min(key) FROM @delegations"), "17");
  locks.close();
  EXPECT_EQ(held(), "0");
  options.keep = 0ms;
  const Locks brief(watched(), options);
  brief.lock("n", "k").unlock();
  AWAIT(held() == "0");
  // close() gives the last three back one by one where it finds the keeper at work.
  const auto releases = sent.count("delegation_release(");
  EXPECT_TRUE(releases == 18 || releases == 21) << releases;
}

TEST_P(RecordLocks, SectionOutlastsCloseAndUnlockInsideItsTransaction) {
  Locks locks(watched());
  Lock lock = locks.lock("n", "k");
  Lock second = locks.lock("n", "second");
  auto waiter = meanwhile([&] { (void)locks.lock("n", "k", 30s); });
  lock.transact([&](Transaction& transaction) {
    second.assert_in(transaction);
    lock.unlock();
    second.unlock();
    EXPECT_EQ(meanwhile([&] { (void)locks.lock("n", "second", 0ms); }).get(), "contended ZF016");
    locks.close();
    increment("k")(transaction);
    increment("second")(transaction);
  });
  EXPECT_EQ(waiter.get(), "refused");
  EXPECT_EQ(ask("SELECT sum(n) FROM item"), "2");
  EXPECT_EQ(held(), "0");
}

TEST_P(RecordLocks, GrantOfAnEndedMembershipIsAskedForAgain) {  // R57
  const Locks locks(watched());
  const Lock before = locks.lock("n", "before");
  when(Trace::answered, "delegation_grant", [&] {
    ask("SELECT @membership_install(2, '[\"local\"]')");
    EXPECT_EQ(meanwhile([&] { (void)locks.lock("n", "other", 0ms); }).get(), "ok");
  });
  EXPECT_EQ(locks.lock("n", "k").token().substr(0, 16), "0000000000000002");
  EXPECT_EQ(sent.count("delegation_release"), 1);
  EXPECT_EQ(before.remaining(), 0ms);
}

TEST_P(RecordLocks, ContendedOfAnEndedMembershipIsNotReported) {  // R16
  grant_to_another();
  when(Trace::answered, "delegation_recall",
       [&] { ask("SELECT @membership_install(2, '[\"far\"]')"); });
  EXPECT_EQ(OUTCOME(Locks(watched()).lock("n", "k", 1500ms)), "unknown ZF014");
}

TEST_P(RecordLocks, EachKeyIsAskedForAtItsHome) {
  const std::vector<Database> homes = {watched(), watched({}, make_installed())};
  EXPECT_EQ(OUTCOME(Locks(homes).lock("n", "k")), "programming ZF012");
  ask("SELECT @home_set_name('far')", &homes[1]);
  const std::string install = R"(SELECT @membership_install(2, '["local", "far"]'))";
  ask(install, &homes[0]);
  const Locks locks(homes);
  EXPECT_EQ(OUTCOME(locks.lock("n", "k", 0ms)), "refused ZF015");
  ask(install, &homes[1]);
  for (int section = 0; section < 40; ++section) {
    const std::string key = std::to_string(section / 2);
    locks.lock("n", key).transact(homes[0], increment(key));
  }
  EXPECT_EQ(sent.count("delegation_grant"), 20);
  EXPECT_EQ(sent.count("delegation_accept"), 20 - std::stoi(held()));
  EXPECT_GT(sent.count("delegation_accept"), 0);
  EXPECT_EQ(ask("SELECT sum(n) FROM item"), "40");
}

using Homes = Scene;
ON(Homes, Engine::postgresql);

TEST_P(Homes, OneThatWentBackInTimeIsRefused) {  // pain 37
  ask("SELECT @membership_install(5, '[\"local\"]')");
  const Locks locks(watched());
  locks.lock("n", "k").unlock();
  ask("DROP EXTENSION fence");
  ask("CREATE EXTENSION fence");
  EXPECT_EQ(OUTCOME(locks.lock("n", "other")), "refused ZF007");
  EXPECT_EQ(ask("SELECT count(*) FROM @delegations"), "0");
}

}  // namespace
}  // namespace fence::test
