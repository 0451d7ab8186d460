// Sessions: what the scenes (regress/client/scenes) cannot reach through an actor.
#include <sys/wait.h>

#include "regress/client/scene.h"

namespace fence::test {
namespace {

struct Sessions : Scene {
  // Long enough that a busy machine still renews in time.
  static constexpr Duration brief = 4s;

  Session open(const Database& database, Duration lease = 1h, const std::string& label = "me") {
    SessionOptions options;
    options.lease = lease;
    options.label = label;
    options.log = [this](const std::string& line) { logged.add(line); };
    return Session(database, options);
  }
  std::string candidates() const { return ask("SELECT count(*) FROM @fence_candidates"); }
  Events logged;
};
ON_BOTH(Sessions);

TEST_P(Sessions, WaiterIsToldWhomItWaitsForAndResignsWhenCancelled) {
  const Session first = open(admin, 1h, "first");
  const Owner held = first.acquire("n", "k");
  Waiting told;
  AcquireOptions options;
  options.wait = 1min;
  options.cancellation.emplace();
  options.on_wait = [&](const Waiting& waiting) {
    told = waiting;
    options.cancellation->cancel();
  };
  const Session second = open(admin);
  EXPECT_THROW(second.acquire("n", "k", options), Cancelled);
  EXPECT_EQ(std::tie(told.label, told.position), std::make_tuple("first", 1));
  EXPECT_GT(told.remaining, 50min);
  EXPECT_EQ(candidates(), "1");
  EXPECT_THROW(second.try_acquire("n", "free", options), Cancelled);
}

TEST_P(Sessions, WaiterBehindAnotherIsToldTooAndCannotWaitInATransaction) {
  const Session first = open(admin, 1h, "first");
  const Owner held = first.acquire("n", "k");
  const Session session = open(other());
  auto front = meanwhile([&] { session.acquire("n", "k"); });
  AWAIT(candidates() == "2");
  AcquireOptions options;
  options.wait = 1min;
  options.on_wait = [](const Waiting& told) {
    EXPECT_EQ(std::tie(told.label, told.position), std::make_tuple("first", 1));
    throw DatabaseError("enough");
  };
  EXPECT_EQ(OUTCOME(session.acquire("n", "k", options)), "database");
  EXPECT_EQ(candidates(), "2");
  session.acquire("n", "j").transact([&](Transaction& /*open*/) {
    EXPECT_EQ(OUTCOME(session.acquire("n", "k", options)), "programming");
  });
  session.close();
}

TEST_P(Sessions, KeyThatIsWonAfterTheCancellationIsGivenUp) {
  AcquireOptions options;
  options.cancellation.emplace();
  when(Trace::answered, "fence_campaign", [&] { options.cancellation->cancel(); });
  const Session session = open(watched());
  EXPECT_THROW(session.acquire("n", "k", options), Cancelled);
  EXPECT_EQ(candidates(), "0");
}

TEST_P(Sessions, KeyThatIsWonAfterTheCancellationGoesToTheNextWaiter) {
  const Session session = open(watched());
  AcquireOptions options;
  options.cancellation.emplace();
  std::future<std::string> next;
  AcquireOptions behind;
  std::atomic<bool> waits = false;
  behind.wait = 1min;
  behind.on_wait = [&](const Waiting& /*waiting*/) { waits = true; };
  Owner held = Owner::acquire(admin, "n", "k");
  options.wait = 1min;
  options.on_wait = [&](const Waiting& /*waiting*/) {
    next = meanwhile([&] { session.acquire("n", "k", behind).log().append("a"); });
    AWAIT(waits);
    held.release();
    when(Trace::answered, "fence_campaign", [&] { options.cancellation->cancel(); });
  };
  EXPECT_THROW(session.acquire("n", "k", options), Cancelled);
  EXPECT_EQ(next.get(), "ok");
  EXPECT_EQ(candidates(), "0");
}

TEST_P(Sessions, MoveKeepsItsKeysAndAssignmentReleasesTheEarlierOnes) {
  Session first = open(admin);
  const Owner owner = first.acquire("n", "k");
  Session second(std::move(first));
  EXPECT_EQ(OUTCOME(owner.log().append("a")), "ok");
  second = open(admin);
  EXPECT_EQ(OUTCOME(owner.log().append("b")), "refused");
  EXPECT_TRUE(second.try_acquire("n", "k"));
}

TEST_P(Sessions, LongWaitIsLoggedOnce) {
  const Session first = open(admin, 1h, "first");
  const Owner held = first.acquire("n", "k");
  const Session second = open(watched());
  auto waiter = meanwhile([&] { second.acquire("n", "k"); });
  AWAIT(logged.count() > 0);
  const auto polls = sent.count("fence_campaign");
  AWAIT(sent.count("fence_campaign") > polls + 1);
  second.close();
  EXPECT_EQ(waiter.get(), "contended");
  EXPECT_EQ(logged.all(), Texts{R"(waiting for the key "k" of namespace "n", which "first" owns)"});
}

TEST_P(Sessions, CloseEndsWaitsAndReleasesEveryKey) {
  const Owner held = Owner::acquire(admin, "n", "k");
  const Session session = open(admin);
  Owner owner = session.acquire("n", "j");
  auto waiter = meanwhile([&] { session.acquire("n", "k"); });
  AWAIT(candidates() == "3");
  session.close();
  EXPECT_EQ(waiter.get(), "contended");
  EXPECT_EQ(candidates(), "1");
  EXPECT_EQ(OUTCOME(owner.log().append("late")), "refused");
  EXPECT_FALSE(owner.release());
  EXPECT_EQ(OUTCOME(session.acquire("n", "j")), "programming");
  EXPECT_EQ(logged.all(), Texts{});
}

TEST_P(Sessions, ThreadCannotWaitForItsOwnKey) {
  const Session session = open(admin);
  Owner owner = session.acquire("n", "k");
  EXPECT_EQ(OUTCOME(session.acquire("n", "k")), "programming");
  EXPECT_FALSE(session.try_acquire("n", "k"));
  EXPECT_EQ(OUTCOME(Owner::acquire(other(), "n", "k")), "programming");
  EXPECT_FALSE(Owner::try_acquire(admin, "n", "k"));
  EXPECT_EQ(meanwhile([&] { EXPECT_FALSE(session.try_acquire("n", "k")); }).get(), "ok");
  EXPECT_TRUE(session.try_acquire("another", "k"));
  EXPECT_TRUE(Owner::try_acquire(Database::open(make_installed(), Fencing::required), "n", "k"));
  owner.release();
  EXPECT_EQ(session.acquire("n", "k").epoch(), 2);
}

TEST_P(Sessions, LimitedWaitGetsAKeyThatThisThreadHandedOn) {
  const Session session = open(admin);
  Owner first = session.acquire("n", "k");
  AcquireOptions options;
  options.wait = 1min;
  options.on_wait = [&](const Waiting& /*waiting*/) { meanwhile([&] { first.release(); }).get(); };
  EXPECT_EQ(session.acquire("n", "k", options).epoch(), 2);
}

TEST_P(Sessions, ThreadWaitsForAStandaloneOwnerThatItHandedOn) {
  Owner first = Owner::acquire(admin, "n", "k");
  auto worker = meanwhile([&] {
    AWAIT(candidates() == "2");
    first.release();
  });
  EXPECT_EQ(Owner::acquire(other(), "n", "k").epoch(), 2);
  EXPECT_EQ(worker.get(), "ok");
}

TEST_P(Sessions, SlowCallbackDelaysNoRenewalAndNoLapse) {
  Barrier slow;
  const Session session = open(admin, brief);
  AcquireOptions options;
  options.on_lost = [&](const Error& /*why*/) { slow.pass(); };
  const Owner lost = session.acquire("n", "k", options);
  take_over(7);
  AWAIT(slow.reached);
  const Owner kept = session.acquire("n", "kept");
  options = {};
  options.max_hold = 100ms;
  const Owner limited = session.acquire("n", "limited", options);
  EXPECT_FALSE(kept.wait_for_loss(brief));
  EXPECT_EQ(OUTCOME(limited.log().append("late")), "refused");
  slow.open = true;
  AWAIT(logged.count() == 2);
  EXPECT_EQ(logged.count(R"(me lost the key "k" of namespace "n": ZF001)"), 1);
  EXPECT_EQ(logged.count("max_hold"), 1);
}

TEST_P(Sessions, BusyWriterDoesNotStarveItsRenewals) {
  const Session session = open(admin, brief);
  const Owner owner = session.acquire("n", "k");
  // A renewal could slip into any gap by luck, so there are few gaps, and several renewals.
  const Instant end = now() + 2 * brief;
  while (now() < end) {
    ASSERT_EQ(OUTCOME(owner.transact([](Transaction& /*open*/) { let_pass(200ms); })), "ok");
  }
}

TEST_P(Sessions, ClaimUsesTheEpochOfItsOwnShard) {
  ask("SELECT @shard_space_create('space', 1, 3600000)");
  ask("SELECT @fence_namespace_set('n', 'required', false, 'space')");
  ExecutorOptions options;
  options.space = "space";
  options.address = "here";
  Executor executor(admin, options);
  executor.start();
  const int64_t epoch = std::stoll(ask("SELECT epoch FROM @shard_assignments"));
  EXPECT_EQ(OUTCOME(open(other()).claim("n", "k", epoch)), "refused ZF002");
  EXPECT_EQ(open(admin).claim("n", "k", epoch).log().append("a").idx(), 1);
}

TEST_P(Sessions, ChildOfAForkReleasesNothing) {
  std::optional<Session> session = open(admin);
  std::optional<Owner> owner = session->acquire("n", "k");
  const pid_t child = fork();
  if (child == 0) {
    const bool rejected = OUTCOME(session->acquire("n", "j")) == "programming" &&
                          OUTCOME(owner->release()) == "programming";
    owner.reset();
    session.reset();
    _exit(rejected ? 0 : 1);
  }
  int status = -1;
  waitpid(child, &status, 0);
  EXPECT_EQ(status, 0);
  EXPECT_EQ(owner->log().append("still mine").idx(), 1);
}

TEST_P(Sessions, BadArgumentsAreRejected) {
  EXPECT_EQ(OUTCOME(open(admin, 99ms)), "programming ZF010");
  for (const std::string& text : {std::string(1025, 'x'), std::string("a\0b", 3), {"\xff"}}) {
    EXPECT_EQ(OUTCOME(open(admin, 1h, text)), "programming ZF010");
    EXPECT_EQ(OUTCOME(open(admin).acquire("n", text)), "programming ZF010");
  }
  const Session session = open(admin);
  AcquireOptions options;
  options.max_hold = 0ms;
  EXPECT_EQ(OUTCOME(session.acquire("n", "k", options)), "programming ZF010");
  EXPECT_EQ(OUTCOME(session.claim("n", "k", -1)), "programming ZF010");
  EXPECT_EQ(OUTCOME(session.acquire("n", "k").finish()), "programming");
}

TEST_P(Sessions, LazyDatabaseIsCheckedByItsFirstStatements) {
  const std::string bare = make_empty();
  const Session session = open(Database::open_lazily(bare, Fencing::required));
  AcquireOptions options;
  options.wait = AcquireOptions::forever;
  EXPECT_EQ(OUTCOME(session.acquire("n", "k", options)), "programming ZF012");
  EXPECT_EQ(OUTCOME(session.acquire("n", "k", options)), "programming ZF012");
  Options installing;
  installing.install = true;
  Database::open_lazily(bare, Fencing::required, installing).read("SELECT 1");
  EXPECT_EQ(session.acquire("n", "k", options).epoch(), 1);
}

TEST_P(Sessions, NamesAreEscapedInTheErrorsOfTheDatabase) {
  const std::string key = "k\u009b\n";
  try {
    admin.query("SELECT * FROM \"" + key + "\"");
    ADD_FAILURE();
  } catch (const Error& error) {
    EXPECT_PRED_FORMAT2(testing::IsSubstring, R"(k\u009b\u000a)", error.what());
  }
}

using SessionsOnAServer = Sessions;
ON(SessionsOnAServer, Engine::postgresql);

TEST_P(SessionsOnAServer, ReadOnlyServerIsWaitedForAndLoggedOnce) {
  const auto set_read_only = [&](const std::string& value) {
    ask("ALTER DATABASE " + ask("SELECT current_database()") +
        " SET default_transaction_read_only = " + value);
  };
  set_read_only("on");
  Options options;
  options.any_host = true;
  const Session session = open(watched(options));
  auto waiter = meanwhile([&] { session.acquire("n", "k"); });
  AWAIT(sent.count("fence_campaign") > 3);
  set_read_only("off");
  EXPECT_EQ(waiter.get(), "ok");
  EXPECT_EQ(logged.count(", and will try again: 25006"), 1);
  EXPECT_EQ(logged.count("me can use the database at "), 1);
}

TEST_P(SessionsOnAServer, WaitersTakeTurnsToRetry) {
  Options options;
  options.any_host = true;
  options.backoff.first = options.backoff.longest = 100ms;
  const Session session =
      open(watched(options, url + "?options=-cdefault_transaction_read_only%3Don"));
  const Instant began = now();
  std::vector<std::future<std::string>> waiters(10);
  for (size_t key = 0; key < waiters.size(); ++key) {
    waiters[key] = meanwhile([&, key] { session.acquire("n", std::to_string(key)); });
  }
  AWAIT(sent.count("fence_campaign") >= 15);
  EXPECT_GE(now() - began, 500ms) << "ten first polls, then one in each pause";
  session.close();
}

struct CutOffSessions : Sessions {
  // Holds the next request with this text for longer than the deadline of a release.
  std::string release_slowly(Owner* owner, const std::string& text) {
    proxy.order("hold " + text);
    auto release = meanwhile([&] { owner->release(); });
    AWAIT(proxy.order("unspent") == 0);
    let_pass(2500ms);
    proxy.order("free");
    return release.get();
  }
  Proxy proxy;
};
ON(CutOffSessions, Engine::postgresql);

TEST_P(CutOffSessions, FailedReleaseIsRepeated) {
  const Database database = watched({}, through(proxy));
  const Session session = open(database);
  proxy.order("cut-before fence_release");
  EXPECT_EQ(OUTCOME(session.acquire("n", "k").release()), "unknown");
  AWAIT(candidates() == "0");

  proxy.order("cut-before fence_release");
  EXPECT_EQ(OUTCOME(Owner::acquire(database, "n", "k", {}, 1s).release()), "unknown");
  EXPECT_EQ(Owner::acquire(database, "n", "k", {}, 10s).epoch(), 3);
}

TEST_P(CutOffSessions, ReleaseThatKeepsFailingIsAnOutage) {
  const Session session = open(watched({}, through(proxy)));
  proxy.order("bar fence_release");
  EXPECT_EQ(OUTCOME(session.acquire("n", "k").release()), "unknown");
  AWAIT(logged.count("will try again") == 1);
  const Owner other_key = session.acquire("n", "j");
  EXPECT_EQ(logged.count("can use"), 0);
  proxy.order("admit");
  AWAIT(logged.count("can use") == 1);
}

TEST_P(CutOffSessions, OnlyARenewalThatFailsAgainIsAnOutage) {
  const Session session = open(watched({}, through(proxy)), 6s);
  proxy.order("cut-before fence_renew_many");
  const Owner owner = session.acquire("n", "k");
  AWAIT(sent.count("fence_renew_many") >= 2);
  EXPECT_EQ(logged.all(), Texts{});
  proxy.order("fail 53100 full at fence_renew_many");
  AWAIT(logged.count("53100 full") > 0);
  proxy.order("admit");
  AWAIT(logged.count("can use") + logged.count("lost the key") > 0);
}

TEST_P(CutOffSessions, LeaderStaysStartedBetweenItsWaits) {
  Events errors;
  SessionOptions reporting;
  reporting.log = [&](const std::string& line) { logged.add(line); };
  reporting.on_error = [&](const std::exception& error) { errors.add(error.what()); };
  const Session session(watched({}, through(proxy)), reporting);
  AcquireOptions leading;
  leading.wait = AcquireOptions::forever;
  session.acquire("n", "k", leading);
  proxy.order("fail 53100 full at fence_campaign");
  EXPECT_EQ(OUTCOME(session.acquire("n", "j", leading)), "database");
  EXPECT_EQ(OUTCOME(session.acquire("n", "k")), "database");

  auto leader = meanwhile([&] { session.acquire("n", "k", leading); });
  AWAIT(errors.count("53100 full") > 2);
  proxy.order("admit");
  EXPECT_EQ(leader.get(), "ok");
  EXPECT_EQ(logged.count("use the database"), 0) << "on_error is set";
}

TEST_P(CutOffSessions, WorkThatCommitsIsNeverToldToRepeat) {
  const Session session = open(watched({}, through(proxy)));
  const Owner owner = session.acquire("n", "k");
  const auto commit = [](Transaction& transaction) { transaction.query("COMMIT"); };
  EXPECT_EQ(OUTCOME(owner.transact(commit)), "programming");
  proxy.order("cut-after COMMIT");
  EXPECT_EQ(OUTCOME(owner.transact(commit)), "unknown");
}

TEST_P(CutOffSessions, LastAttemptToReleaseMayTakeLonger) {
  Owner owner = Owner::acquire(watched({}, through(proxy)), "n", "k", {1h, nullptr, nullptr});
  EXPECT_EQ(release_slowly(&owner, "fence_release"), "ok");
}

TEST_P(CutOffSessions, ReleaseMayConnectSlowly) {
  const Session session = open(watched({}, through(proxy) + "&application_name=slow_link"));
  Owner owner = session.acquire("n", "k");
  proxy.order("cut");
  EXPECT_EQ(release_slowly(&owner, "slow_link"), "ok");
}

TEST_P(CutOffSessions, WaitThatEndsWithALostReplyResigns) {
  const Session session = open(watched({}, through(proxy)));
  proxy.order("cut-after fence_campaign");
  EXPECT_EQ(OUTCOME(session.try_acquire("n", "k")), "unknown");
  EXPECT_EQ(candidates(), "0");
}

TEST_P(CutOffSessions, SilentTransactionEndsAndItsRowIsFreed) {
  protect("epoch");
  Options options;
  options.timeout = 3s;
  const Session session = open(watched(options, through(proxy)));
  const Owner owner = session.acquire("n", "k");
  const auto fall_silent = [&](Transaction& transaction) {
    increment()(transaction);
    proxy.order("silence");
    increment()(transaction);
  };
  EXPECT_EQ(OUTCOME(owner.transact(fall_silent)), "connection");
  owner.transact(increment());
  EXPECT_EQ(ask("SELECT n FROM item"), "1");
}

}  // namespace
}  // namespace fence::test
