// Who gets which shard: the rules of spec 2.3 one by one.
// marks: quick
#include "regress/core/shard_scene.h"
#include "regress/core/writers.h"

namespace fence::test {
namespace {

TEST(Lease, L50_lapses_at_the_very_moment_of_its_deadline) {
  ShardScene scene(2);
  scene.enter(1);
  scene.now_ms += 999;
  EXPECT_EQ(remaining_ms(scene.executor(1), scene.now_ms), 1);
  EXPECT_EQ(scene.renew(1), nullptr);
  scene.now_ms += 1000;
  EXPECT_EQ(remaining_ms(scene.executor(1), scene.now_ms), 0);
  EXPECT_EQ(scene.renew(1), &reasons::lease_lapsed);
  settle(scene.now_ms, &scene.space);
  EXPECT_EQ(scene.ownerless(), 2);
  EXPECT_EQ(scene.epochs(), std::vector<int64_t>(2, 0)) << "an epoch waits for the next owner";
}

TEST(Lease, L51_is_never_shortened) {
  ShardScene scene(2);
  scene.enter(1);
  const int64_t deadline = scene.executor(1).deadline_ms;
  scene.space.lease_ms = 100;
  scene.now_ms += 10;
  EXPECT_EQ(scene.renew(1), nullptr);
  EXPECT_EQ(scene.executor(1).deadline_ms, deadline);
  EXPECT_EQ(scene.enter(1), nullptr);
  EXPECT_EQ(scene.executor(1).deadline_ms, deadline);
  scene.space.lease_ms = 5000;
  EXPECT_EQ(scene.renew(1), nullptr);
  EXPECT_EQ(scene.executor(1).deadline_ms, scene.now_ms + 5000);
}

TEST(Lease, that_is_being_renewed_is_not_judged) {
  ShardScene scene(2);
  scene.enter(1);
  scene.now_ms += 1000;
  scene.executor(1).busy = true;
  settle(scene.now_ms, &scene.space);
  EXPECT_EQ(scene.owned_by(1), 2);
  EXPECT_EQ(next_due_ms(scene.space, scene.now_ms), scene.now_ms + 1);
}

TEST(Lease, L47_whose_shards_lost_their_owner_goes_on_above) {
  ShardScene scene(1);
  scene.enter(1);
  scene.now_ms += 1000;
  settle(scene.now_ms, &scene.space);
  EXPECT_EQ(scene.shard(0).since_ms, scene.now_ms);
  scene.enter(2);
  EXPECT_EQ(scene.shard(0).epoch, 1);
  EXPECT_EQ(scene.shard(0).owner, scene.index(2));
}

TEST(Rebalance, asks_live_owners_first_and_moves_on_release) {
  ShardScene scene(4);
  scene.enter(1);
  scene.enter(2);
  EXPECT_EQ(rebalance(scene.now_ms, &scene.space), 2);
  EXPECT_EQ(scene.owned_by(1), 4) << "only asked back";
  EXPECT_EQ(scene.epochs(), std::vector<int64_t>(4, 0));
  int asked = -1;
  for (int i = 0; i < 4; ++i) {
    asked = scene.shard(i).next == scene.index(2) ? i : asked;
  }
  ASSERT_NE(asked, -1);
  EXPECT_EQ(release_shards(scene.index(1), &asked, 1, scene.now_ms, &scene.space), 1);
  EXPECT_EQ(scene.shard(asked).owner, scene.index(2));
  EXPECT_EQ(scene.shard(asked).epoch, 1);
  EXPECT_EQ(scene.shard(asked).next, no_executor);
}

TEST(Rebalance, takes_what_was_not_given_back_after_revoke_ms) {
  ShardScene scene(4);
  scene.enter(1);
  scene.enter(2);
  rebalance(scene.now_ms, &scene.space);
  scene.now_ms += 500;
  scene.call_renew(1);
  scene.now_ms += 99;
  settle(scene.now_ms, &scene.space);
  EXPECT_EQ(scene.owned_by(1), 4);
  EXPECT_EQ(next_due_ms(scene.space, scene.now_ms), scene.now_ms + 1);
  scene.now_ms += 1;
  settle(scene.now_ms, &scene.space);
  EXPECT_EQ(scene.owned_by(1), 2);
  EXPECT_EQ(scene.owned_by(2), 2);
}

TEST(Rebalance, at_default_times_an_owner_hears_of_a_recall_unless_its_lease_ends) {
  for (int renews_after_ms = 0; renews_after_ms <= 60'000; renews_after_ms += 100) {
    ShardScene scene(2);
    scene.space.lease_ms = ShardSpace().lease_ms;
    scene.space.revoke_ms = ShardSpace().revoke_ms;
    scene.enter(1);
    scene.enter(2);
    rebalance(scene.now_ms, &scene.space);
    for (int waited_ms = 0; waited_ms < renews_after_ms; waited_ms += 100) {
      scene.now_ms += 100;
      scene.call_renew(2);
    }
    const bool runs = scene.call_renew(1) == nullptr;
    EXPECT_EQ(runs, renews_after_ms < 60'000);
    EXPECT_EQ(scene.owned_by(1), runs ? 2 : 0) << renews_after_ms;
  }
}

TEST(Lease, a_renewal_reports_on_the_shard_that_it_inherits) {
  ShardScene scene(1);
  scene.enter(1);
  scene.now_ms += 500;
  scene.enter(2);
  scene.now_ms += 500;
  const Conflict met = {0, 50, false};
  EXPECT_EQ(scene.call_renew(2, {nullptr, 0, &met, 1}), nullptr);
  EXPECT_EQ(scene.shard(0).epoch, 51);
}

TEST(Rebalance, with_no_time_to_give_back_moves_at_once) {
  ShardScene scene(4);
  scene.space.revoke_ms = 0;
  scene.enter(1);
  scene.enter(2);
  EXPECT_EQ(rebalance(scene.now_ms, &scene.space), 2);
  EXPECT_EQ(scene.owned_by(2), 2);
}

TEST(Rebalance, turns_what_is_on_its_way_before_it_asks_for_more) {
  ShardScene scene(4);
  scene.enter(1);
  scene.enter(2);
  ASSERT_EQ(rebalance(scene.now_ms, &scene.space), 2);
  scene.enter(3);
  const int first = 0;
  ASSERT_EQ(release_shards(scene.index(1), &first, 1, scene.now_ms, &scene.space), 1);
  ASSERT_EQ(scene.owned_by(1), 3);
  EXPECT_EQ(rebalance(scene.now_ms, &scene.space), 1);
  scene.call_renew(1);
  scene.now_ms += 100;
  settle(scene.now_ms, &scene.space);
  EXPECT_EQ(scene.owned_by(1), 2);
  EXPECT_EQ(scene.owned_by(2), 1);
  EXPECT_EQ(scene.owned_by(3), 1);
}

TEST(Rebalance, of_what_is_even_moves_nothing) {
  ShardScene scene(7);
  scene.enter(1);
  scene.enter(2);
  scene.enter(3);
  EXPECT_EQ(rebalance(scene.now_ms, &scene.space), 4);
  const int64_t revision = scene.space.revision;
  EXPECT_EQ(rebalance(scene.now_ms, &scene.space), 4) << "those on their way already";
  EXPECT_EQ(scene.space.revision, revision);
  scene.call_renew(1);
  scene.now_ms += 100;
  EXPECT_EQ(rebalance(scene.now_ms, &scene.space), 0);
  EXPECT_EQ(scene.owned_by(1), 3);
  EXPECT_EQ(scene.owned_by(2), 2);
  EXPECT_EQ(scene.owned_by(3), 2);
}

TEST(Rebalance, turns_to_somebody_else_where_who_was_to_have_it_has_gone) {
  ShardScene scene(4);
  scene.enter(1);
  scene.enter(2);
  rebalance(scene.now_ms, &scene.space);
  deregister_executor(scene.index(2), scene.now_ms, &scene.space);
  for (int i = 0; i < 4; ++i) {
    EXPECT_EQ(scene.shard(i).next, no_executor) << i;
  }
  EXPECT_EQ(scene.owned_by(1), 4);
}

TEST(Rebalance, leaves_a_shard_whose_epoch_cannot_rise_where_it_is) {
  ShardScene scene(2);
  scene.enter(1);
  scene.shard(0).epoch = greatest;
  scene.shard(0).seen = greatest;
  scene.enter(2);
  EXPECT_EQ(rebalance(scene.now_ms, &scene.space), 1);
  EXPECT_EQ(scene.shard(0).next, no_executor);
  EXPECT_EQ(scene.shard(1).next, scene.index(2));
  scene.enter(3, "host-1");
  EXPECT_EQ(scene.space.executors[scene.shard(0).owner].id, hash_of(1));
  EXPECT_EQ(scene.shard(0).epoch, greatest);
}

TEST(Release, goes_to_another_even_where_nobody_asked) {
  ShardScene scene(3);
  scene.enter(1);
  scene.enter(2);
  const int all[] = {0, 2, 2, 99, -1};
  EXPECT_EQ(release_shards(scene.index(1), all, 5, scene.now_ms, &scene.space), 2);
  EXPECT_EQ(scene.owned_by(1), 1);
  EXPECT_EQ(scene.owned_by(2), 2);
  EXPECT_EQ(scene.epochs(), (std::vector<int64_t>{1, 0, 1}));
}

TEST(Release, does_not_count_a_shard_whose_epoch_cannot_rise) {
  ShardScene scene(2);
  scene.enter(1);
  scene.enter(2);
  scene.shard(1).epoch = scene.shard(1).seen = greatest;
  const int both[] = {0, 1};
  EXPECT_EQ(release_shards(scene.index(1), both, 2, scene.now_ms, &scene.space), 1);
  EXPECT_EQ(scene.owned_by(1), 1);
}

TEST(Release, by_the_only_executor_leaves_it_without_owner) {
  ShardScene scene(2);
  scene.enter(1);
  const int shard = 1;
  EXPECT_EQ(release_shards(scene.index(1), &shard, 1, scene.now_ms, &scene.space), 1);
  EXPECT_EQ(scene.ownerless(), 1);
}

TEST(Release, goes_to_nobody_whose_lease_has_lapsed) {
  ShardScene scene(2);
  scene.enter(2);
  const int both[] = {0, 1};
  scene.now_ms += 500;
  scene.enter(1);
  rebalance(scene.now_ms, &scene.space);
  scene.now_ms += 500;
  release_shards(scene.index(2), both, 2, scene.now_ms, &scene.space);
  EXPECT_EQ(scene.owned_by(1), 2);
  scene.now_ms += 400;
  scene.enter(3);
  scene.now_ms += 100;
  release_shards(scene.index(3), both, 2, scene.now_ms, &scene.space);
  EXPECT_EQ(scene.owned_by(1), 2) << "not its own";
  release_shards(scene.index(1), both, 2, scene.now_ms, &scene.space);
  EXPECT_EQ(scene.owned_by(3), 2);
  scene.now_ms += 800;
  ASSERT_EQ(scene.renew(3), nullptr);
  scene.enter(4);
  scene.now_ms += 1000;
  release_shards(scene.index(3), both, 2, scene.now_ms, &scene.space);
  EXPECT_EQ(scene.ownerless(), 2) << "of the others none lives";
}

TEST(Deregister, gives_everything_to_the_others_at_once) {
  ShardScene scene(6);
  scene.enter(1);
  scene.enter(2);
  scene.enter(3);
  deregister_executor(scene.index(1), scene.now_ms, &scene.space);
  EXPECT_EQ(scene.owned_by(2), 3);
  EXPECT_EQ(scene.owned_by(3), 3);
  EXPECT_EQ(scene.epochs(), std::vector<int64_t>(6, 1));
}

TEST(Report, L54_of_a_conflict_mints_past_it_for_the_owner_only) {
  ShardScene scene(2);
  scene.enter(1);
  scene.enter(2);
  const Conflict conflict = {0, 0, true};
  Report report;
  report.conflicts = &conflict;
  report.conflict_count = 1;
  take_report(scene.index(2), report, &scene.space);
  EXPECT_EQ(scene.shard(0).epoch, 0) << "somebody else's";
  take_report(scene.index(1), report, &scene.space);
  EXPECT_EQ(scene.shard(0).epoch, 1);
  const int64_t revision = scene.space.revision;
  take_report(scene.index(1), report, &scene.space);
  EXPECT_EQ(scene.shard(0).epoch, 1) << "a replay";
  EXPECT_EQ(scene.space.revision, revision);
}

TEST(Report, L53_of_a_higher_claim_counts_when_the_shard_moves) {
  ShardScene scene(2);
  scene.enter(1);
  scene.enter(2);
  const HeldShard claimed[] = {{0, 30}, {1, greatest}, {5, 3}, {-1, 3}};
  Report report;
  report.claimed = claimed;
  report.claimed_count = 4;
  take_report(scene.index(1), report, &scene.space);
  EXPECT_EQ(scene.epochs(), (std::vector<int64_t>{0, 0}));
  const int both[] = {0, 1};
  release_shards(scene.index(1), both, 2, scene.now_ms, &scene.space);
  EXPECT_EQ(scene.epochs(), (std::vector<int64_t>{31, 1}));
}

TEST(MintAll, raises_what_is_owned_and_the_incarnation) {
  ShardScene scene(3);
  scene.enter(1);
  const int shard = 2;
  release_shards(scene.index(1), &shard, 1, scene.now_ms, &scene.space);
  mint_all(-1, &scene.space);
  EXPECT_EQ(scene.epochs(), (std::vector<int64_t>{1, 1, 0}));
  EXPECT_EQ(scene.space.incarnation, 2);
}

TEST(RestartedClock, begins_every_lease_anew) {
  ShardScene scene(2);
  scene.enter(1);
  scene.enter(2);
  rebalance(scene.now_ms, &scene.space);
  deregister_executor(scene.index(2), scene.now_ms, &scene.space);
  scene.now_ms = 5;  // of another machine, or after a start
  restart_clock(scene.now_ms, &scene.space);
  EXPECT_EQ(scene.executor(1).deadline_ms, 1005);
  EXPECT_EQ(scene.executor(2).deadline_ms, 10'005);
  settle(scene.now_ms, &scene.space);
  EXPECT_EQ(scene.owned_by(1), 2);
}

TEST(Due, is_when_the_first_lease_lapses) {
  ShardScene scene(2);
  EXPECT_EQ(next_due_ms(scene.space, scene.now_ms), greatest);
  scene.enter(1);
  scene.now_ms += 10;
  scene.enter(2);
  EXPECT_EQ(next_due_ms(scene.space, scene.now_ms), scene.now_ms + 990);
}

}  // namespace
}  // namespace fence::test
