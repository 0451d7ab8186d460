// Threads that share a session: what regress/client/scenes/test_many_callers.py cannot reach.
#include "regress/client/scene.h"

namespace fence::test {
namespace {

struct ManyCallers : Scene {
  Session open(std::optional<int> max_connections = {}, Duration lease = 1h) {
    SessionOptions options;
    options.lease = lease;
    proxy.order("count in_every_login");
    const std::string address = through(proxy) + "&application_name=in_every_login";
    return {watched({}, address), options, std::nullopt, max_connections};
  }
  // Returns when the proxy holds the action's request with that text.
  std::future<std::string> held(const std::string& text, const Action& action) {
    proxy.order("hold " + text);
    std::future<std::string> result = meanwhile(action);
    AWAIT(proxy.order("unspent") == 0);
    return result;
  }
  Proxy proxy;
};
ON(ManyCallers, Engine::postgresql);

TEST_P(ManyCallers, LimitMustLeaveAConnectionForTransactions) {
  EXPECT_EQ(OUTCOME(open(2)), "programming ZF010");
  EXPECT_EQ(OUTCOME(open(-1)), "programming ZF010");
}

TEST_P(ManyCallers, ReleaseDoesNotOvertakeACallOfItsOwner) {
  const Session session = open(9);
  Owner owner = session.acquire("n", "k");
  Barrier slow;
  when(Trace::sending, "fenced_append_many", [&] { slow.pass(); });
  auto append = meanwhile([log = owner.log()] { log.append("a"); });
  AWAIT(slow.reached);
  auto release = meanwhile([&] { owner.release(); });
  AWAIT(owner.loss().has_value());
  const Owner other_key = session.acquire("n", "j");
  let_pass(200ms);
  EXPECT_EQ(sent.count("fence_release"), 0);
  slow.open = true;
  EXPECT_EQ(append.get(), "ok");
  EXPECT_EQ(release.get(), "ok");
  EXPECT_EQ(stored().size(), 1U);
}

TEST_P(ManyCallers, RenewalsReconnectWhileAFurtherLoginHangs) {
  const Session session = open(9, 6s);
  const Owner owner = session.acquire("n", "k");
  Barrier slow;
  when(Trace::sending, "fence_campaign", [&] { slow.pass(); });
  auto first = meanwhile([&] { session.try_acquire("n", "first"); });
  AWAIT(slow.reached);
  auto second = held("in_every_login", [&] { session.try_acquire("n", "second"); });
  std::atomic<bool> renewed = false;
  proxy.order("cut-before fence_renew_many");
  AWAIT(proxy.order("unspent") == 0);
  when(Trace::answered, "fence_renew_many", [&] { renewed = true; });
  AWAIT(renewed);
  slow.open = true;
  EXPECT_EQ(first.get(), "ok");
  EXPECT_EQ(second.get(), "ok");
  session.close();
  proxy.order("free");
}

// marks: long
TEST_P(ManyCallers, RenewalsThatCannotLogInTakeABusyConnection) {
  const Session session = open(4, 15s);
  proxy.order("delay 100");
  std::atomic<bool> renewed = false;
  std::vector<std::future<std::string>> callers(8);
  for (size_t caller = 0; caller < callers.size(); ++caller) {
    callers[caller] = meanwhile([&, caller] {
      const Owner owner = session.acquire("n", std::to_string(caller));
      while (!renewed) {
        owner.log().append("a");
      }
    });
  }
  AWAIT(proxy.order("count in_every_login") >= 4 && sent.count("fenced_append_many") > 20);
  proxy.order("refuse 53300 sorry, too many clients already");
  proxy.order("cut-before fence_renew_many");
  AWAIT(proxy.order("unspent") == 0);
  when(Trace::answered, "fence_renew_many", [&] { renewed = true; });
  for (std::future<std::string>& caller : callers) {
    EXPECT_EQ(caller.get(), "ok");
  }
}

TEST_P(ManyCallers, OnlyOneCallConnectsInAnOutage) {
  const Session session = open(9);
  const Owner owner = session.acquire("n", "k");
  proxy.order("cut");
  const int before = proxy.order("count in_every_login");
  auto append = held("in_every_login", [&] { owner.log().append("a"); });
  const Instant began = now();
  auto claim = meanwhile([&] { session.try_acquire("n", "j"); });
  let_pass(300ms);
  const int logins = proxy.order("count in_every_login") - before;
  EXPECT_TRUE(logins <= 2 || now() >= began + 4s) << "one for renewals, and the one that hangs";
  proxy.order("free");
  EXPECT_EQ(append.get(), "ok");
  EXPECT_EQ(claim.get(), "ok");
}

TEST_P(ManyCallers, EveryKindOfCallSharesTheConnections) {
  for (const std::optional<int> limit : {std::optional<int>(), std::optional(4)}) {
    const Session session = open(limit);
    const auto work = [&](const std::string& key) {
      for (int round = 0; round < 3; ++round) {
        const Owner owner = session.acquire("n", key);
        owner.log().append("a");
        owner.transact(nothing);
      }
    };
    std::vector<std::future<std::string>> callers(12);
    for (size_t caller = 0; caller < callers.size(); ++caller) {
      callers[caller] = meanwhile([&, caller] { work(std::to_string(caller % 10)); });
    }
    for (std::future<std::string>& caller : callers) {
      EXPECT_EQ(caller.get(), "ok");
    }
  }
  EXPECT_EQ(stored("0").size(), 12U);
  EXPECT_EQ(stored("9").size(), 6U);
}

}  // namespace
}  // namespace fence::test
