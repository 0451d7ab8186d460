// The scoped owner of a key.
#include "regress/client/scene.h"

namespace fence::test {
namespace {

struct Owners : Scene {
  // Long enough that a busy machine still renews in time.
  static constexpr Duration brief = 4s;

  OwnerOptions leased(Duration lease) {
    OwnerOptions options;
    options.lease = lease;
    options.on_lost = [this](const Error& why) { lost.add(outcome([&] { why.raise(); })); };
    return options;
  }
  bool is_free() const { return Owner::try_acquire(admin, "n", "k").has_value(); }
  Events lost;
};
ON_BOTH(Owners);

TEST_P(Owners, WritesAndReleasesAtTheEndOfItsScope) {
  protect("epoch");
  take_over(4).append("a");
  std::optional<Log> log;
  {
    const Owner owner = Owner::acquire(watched(), "n", "k", leased(1h));
    EXPECT_EQ(owner.epoch(), 5);
    EXPECT_EQ(ask("SELECT writer FROM @fence_leases"),
              ask("SELECT @fence_fingerprint('" + owner.writer() + "')"));
    log = owner.log();
    EXPECT_EQ(log->append("b").idx(), 2);
    owner.transact(increment());
    EXPECT_FALSE(owner.wait_for_loss(1ms));
    EXPECT_GT(owner.remaining(), 50min);
    EXPECT_FALSE(is_free());
    EXPECT_EQ(OUTCOME(Owner::acquire(admin, "n", "k", {}, 20ms)), "contended ZF016");
  }
  EXPECT_TRUE(is_free());
  expect_latched(*log, "refused");
  EXPECT_EQ(stored(), (Texts{"a", "b"}));
  EXPECT_EQ(ask("SELECT n FROM item"), "1");
  EXPECT_EQ(lost.all(), Texts{});
}

TEST_P(Owners, WaitThatRunsOutNamesTheOwner) {
  const Owner owner = Owner::acquire(admin, "n", "k");
  try {
    Owner::acquire(admin, "n", "k", {}, 10ms);
    ADD_FAILURE();
  } catch (const Contended& error) {
    EXPECT_EQ(error.detail().key, "k");
    EXPECT_EQ(error.detail().stored_epoch, 1);
    EXPECT_EQ(error.detail().stored_writer, ask("SELECT writer FROM @fence_leases"));
  }
}

TEST_P(Owners, AssignmentReleasesTheEarlierKey) {
  Owner owner = Owner::acquire(admin, "n", "k");
  owner = Owner::acquire(admin, "n", std::string(1024, 'k'));
  EXPECT_TRUE(is_free());
  EXPECT_TRUE(owner.release());
  EXPECT_FALSE(owner.release());
  EXPECT_EQ(owner.remaining(), 0ms);
}

TEST_P(Owners, RefusedRenewalIsALoss) {
  when(Trace::sending, "fence_renew", [&] { take_over(7); });
  Owner owner = Owner::acquire(watched(), "n", "k", leased(brief));
  EXPECT_EQ(owner.wait_for_loss(30s).value().detail().stored_epoch, 7);
  EXPECT_EQ(owner.remaining(), 0ms);
  AWAIT(lost.count() > 0);
  expect_latched(owner.log(), "refused ZF001");
  EXPECT_FALSE(owner.release());
  EXPECT_EQ(lost.all(), Texts{"refused ZF001"});
}

TEST_P(Owners, RefusedWriteIsALossAndItsCallbackMayDestroyTheOwner) {
  std::optional<Owner> owner;
  Barrier written;
  OwnerOptions options = leased(1h);
  options.on_lost = [&](const Error& /*why*/) {
    written.pass();
    owner.reset();
    lost.add("destroyed");
  };
  owner = Owner::acquire(admin, "n", "k", options);
  take_over(7);
  EXPECT_EQ(OUTCOME(owner->transact(nothing)), "refused ZF001");
  written.open = true;
  AWAIT(lost.count() == 1);
}

TEST_P(Owners, HangingRenewalIsALossBeforeTheLeaseExpires) {
  Barrier hanging;
  when(Trace::sending, "fence_renew", [&] { hanging.pass(); });
  const Owner owner = Owner::acquire(watched(), "n", "k", leased(brief));
  const Instant acquired = now();
  let_pass(brief * 3 / 4);
  EXPECT_TRUE(owner.loss()) << (now() - acquired).count() << " ms after the acquire";
  AWAIT(lost.count() == 1);
  hanging.open = true;
  AWAIT(is_free());
  EXPECT_EQ(OUTCOME(owner.log().append("late")), "refused");
}

TEST_P(Owners, LeaseCountsFromWhenTheRenewalWasSent) {
  Barrier hanging;
  Instant answered;
  when(Trace::answered, "fence_renew", [&] {
    answered = now();
    let_pass(200ms);
    when(Trace::sending, "fence_renew", [&] { hanging.pass(); });
  });
  const Owner owner = Owner::acquire(watched(), "n", "k", leased(brief));
  AWAIT(hanging.reached);
  const Instant before = now();
  EXPECT_LE(before + owner.remaining(), answered + brief);
  hanging.open = true;
}

TEST_P(Owners, KeyThatIsGoneWhenTheAnswerComesIsAcquiredAgain) {
  when(Trace::answered, "fence_campaign", [&] {
    let_pass(brief / 3);
    take_over(7);
  });
  EXPECT_EQ(Owner::acquire(watched(), "n", "k", leased(brief)).epoch(), 8);
}

TEST_P(Owners, BadArgumentsChangeNothing) {
  for (const Duration lease : {0ms, 99ms, 24h + 1ms}) {
    EXPECT_EQ(OUTCOME(Owner::acquire(admin, "n", "k", leased(lease))), "programming ZF010");
  }
  EXPECT_EQ(OUTCOME(Owner::try_acquire(admin, "n", "k", {}, -1ms)), "programming ZF010");
  EXPECT_EQ(OUTCOME(Owner::acquire(admin, "n", std::string(1025, 'k'))), "programming ZF010");
  EXPECT_EQ(OUTCOME(Owner::acquire(Database::open(url, Fencing::unfenced), "n", "k")),
            "programming");
  EXPECT_EQ(ask("SELECT count(*) FROM @oplog_status"), "0");
}

struct CutOffOwners : Owners {
  Proxy proxy;
};
ON(CutOffOwners, Engine::postgresql);

TEST_P(CutOffOwners, LostRequestsAreRepeated) {
  proxy.order("cut-before fence_campaign");
  proxy.order("cut-after fence_renew");
  OwnerOptions options = leased(brief);
  Events errors;
  options.on_error = [&](const std::exception& error) { errors.add(error.what()); };
  const Owner owner = Owner::acquire(watched({}, through(proxy)), "n", "k", options);
  AWAIT(sent.count("fence_renew") >= 3);
  EXPECT_FALSE(owner.loss());
  EXPECT_EQ(errors.count(), 2);
}

}  // namespace
}  // namespace fence::test
