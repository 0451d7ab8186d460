// executor_register: who gets a lease, and which shards with it (spec 2.3).
// marks: quick
#include "regress/core/shard_scene.h"
#include "regress/core/writers.h"

namespace fence::test {
namespace {

TEST(Register, L47_the_first_gets_all_shards_at_epoch_0) {
  ShardScene scene(8);
  EXPECT_EQ(scene.enter(1), nullptr);
  EXPECT_EQ(scene.owned_by(1), 8);
  EXPECT_EQ(scene.epochs(), std::vector<int64_t>(8, 0));
}

TEST(Register, L48_again_refreshes_only) {
  ShardScene scene(8);
  scene.enter(1);
  const int64_t revision = scene.space.revision;
  scene.now_ms += 400;
  EXPECT_EQ(scene.enter(1), nullptr);
  EXPECT_EQ(scene.executor(1).deadline_ms, scene.now_ms + 1000);
  EXPECT_EQ(scene.epochs(), std::vector<int64_t>(8, 0));
  EXPECT_EQ(scene.space.revision, revision);
}

TEST(Register, L48_at_a_known_address_moves_its_shards_and_nobody_elses) {
  ShardScene scene(6);
  scene.enter(1, "a");
  scene.enter(2, "b");
  rebalance(scene.now_ms, &scene.space);
  scene.call_renew(1);
  scene.now_ms += 100;
  settle(scene.now_ms, &scene.space);
  ASSERT_EQ(scene.owned_by(2), 3);
  const std::vector<int64_t> before = scene.epochs();
  const int old = scene.index(1);
  EXPECT_EQ(scene.enter(3, "a"), nullptr);
  EXPECT_EQ(scene.owned_by(1), 0);
  EXPECT_EQ(scene.owned_by(2), 3);
  EXPECT_EQ(scene.owned_by(3), 3);
  for (int i = 0; i < 6; ++i) {
    const bool moved = scene.shard(i).owner == scene.index(3);
    EXPECT_EQ(scene.shard(i).epoch, before[static_cast<size_t>(i)] + (moved ? 1 : 0)) << i;
  }
  EXPECT_EQ(scene.space.executors[old].tenure, Tenure::replaced);
}

TEST(Register, under_an_ended_lease_is_refused) {
  ShardScene scene(2);
  scene.enter(1, "a");
  scene.enter(2, "a");
  EXPECT_EQ(scene.enter(1, "a"), &reasons::lease_replaced);
  EXPECT_EQ(scene.renew(1), &reasons::lease_replaced);
  deregister_executor(scene.index(2), scene.now_ms, &scene.space);
  EXPECT_EQ(scene.enter(2, "a"), &reasons::lease_ended);
  EXPECT_EQ(scene.owned_by(2), 0);
}

// A process that was frozen while another one was started in its place, and draws a new lease.
TEST(Register, of_a_replaced_process_does_not_throw_out_the_one_that_works) {
  ShardScene scene(2);
  scene.enter(1, "a");
  scene.enter(2, "a");
  EXPECT_EQ(scene.enter(3, "a", {}, 1), &reasons::process_replaced);
  EXPECT_EQ(scene.owned_by(2), 2);
  EXPECT_EQ(scene.enter(4, "elsewhere", {}, 1), nullptr);
  scene.now_ms += 1000;
  EXPECT_EQ(scene.enter(5, "a", {}, 1), nullptr) << "nobody works there any more";
  EXPECT_EQ(scene.owned_by(5), 2);
}

// It was away for so long that others had its shards before its successor came.
TEST(Register, of_a_replaced_process_whose_lease_had_lapsed_does_not_either) {
  ShardScene scene(2);
  scene.enter(1, "a");
  scene.now_ms += 1000;
  settle(scene.now_ms, &scene.space);
  EXPECT_EQ(scene.renew(1), &reasons::lease_lapsed);
  scene.enter(2, "a");
  EXPECT_EQ(scene.renew(1), &reasons::lease_replaced);
  EXPECT_EQ(scene.enter(1, "a"), &reasons::lease_replaced);
  EXPECT_EQ(scene.enter(3, "a", {}, 1), &reasons::process_replaced);
  EXPECT_EQ(scene.owned_by(2), 2);
}

TEST(Register, of_a_lapsed_lease_makes_it_live_again) {
  ShardScene scene(2);
  scene.enter(1, "a");
  scene.now_ms += 1000;
  settle(scene.now_ms, &scene.space);
  EXPECT_EQ(scene.enter(1, "a"), nullptr);
  EXPECT_EQ(scene.owned_by(1), 2);
  EXPECT_EQ(remaining_ms(scene.executor(1), scene.now_ms), 1000);
}

TEST(Register, of_a_process_under_a_new_lease_ends_its_old_one) {
  ShardScene scene(2);
  scene.enter(1, "a");
  EXPECT_EQ(scene.enter(2, "a", {}, 1), nullptr);
  EXPECT_EQ(scene.renew(1), &reasons::lease_ended);
  EXPECT_EQ(scene.enter(3, "a", {}, 1), nullptr);
}

TEST(Register, at_a_known_address_mints_past_what_is_remembered_of_its_shards) {
  ShardScene scene(2);
  scene.enter(1, "a");
  EXPECT_EQ(scene.enter(2, "a", {{0, 1000}}), nullptr);
  EXPECT_EQ(scene.epochs(), (std::vector<int64_t>{1001, 1}));
}

TEST(Register, of_an_ended_lease_is_forgotten_after_ten_leases) {
  ShardScene scene(2);
  scene.enter(1);
  deregister_executor(scene.index(1), scene.now_ms, &scene.space);
  scene.now_ms += 9'999;
  settle(scene.now_ms, &scene.space);
  EXPECT_NE(scene.index(1), no_executor);
  scene.now_ms += 1;
  settle(scene.now_ms, &scene.space);
  EXPECT_EQ(scene.index(1), no_executor);
}

TEST(Register, under_the_lease_of_another_process_or_place_is_refused) {
  ShardScene scene(2);
  scene.enter(1, "a");
  EXPECT_EQ(scene.enter(1, "b"), &reasons::lease_of_other);
  scene.executor(1).writer = hash_of(77);
  EXPECT_EQ(scene.enter(1, "a"), &reasons::lease_of_other);
}

TEST(Register, replaces_an_address_twice_within_a_lease_and_no_more) {
  ShardScene scene(2);
  scene.enter(1, "a");
  EXPECT_EQ(scene.enter(2, "a"), nullptr);
  scene.now_ms += 999;
  scene.renew(2);
  EXPECT_EQ(scene.enter(3, "a"), nullptr);
  EXPECT_EQ(scene.executor(3).replacements, 2);
  EXPECT_EQ(scene.enter(4, "a"), &reasons::address_shared);
  EXPECT_EQ(scene.owned_by(3), 2);
  EXPECT_EQ(scene.enter(5, "b"), nullptr) << "elsewhere nothing has happened";
  scene.now_ms += 1;
  EXPECT_EQ(scene.enter(4, "a"), nullptr) << "a lease after the first";
  EXPECT_EQ(scene.executor(4).replacements, 1);
}

TEST(Register, gives_what_it_held_before_first_and_above_its_epochs) {
  ShardScene scene(4);
  EXPECT_EQ(scene.enter(1, "", {{2, 40}, {3, -7}, {99, 1}, {-1, 1}, {0, greatest - 1}}), nullptr);
  EXPECT_EQ(scene.epochs(), (std::vector<int64_t>{0, 0, 41, 0}));
}

TEST(Register, of_what_somebody_else_owns_nothing_is_believed) {
  ShardScene scene(2);
  scene.enter(1);
  scene.enter(2, "", {{0, 500}, {1, 500}});
  EXPECT_EQ(scene.owned_by(1), 2);
  EXPECT_EQ(scene.shard(0).seen, 0);
}

TEST(Register, P27_after_the_lease_lapsed_keeps_what_nobody_took) {
  ShardScene scene(4);
  scene.enter(1);
  scene.now_ms += 60'000;
  EXPECT_EQ(scene.renew(1), &reasons::lease_lapsed);
  EXPECT_EQ(scene.enter(1), nullptr);
  EXPECT_EQ(scene.owned_by(1), 4);
  EXPECT_EQ(scene.epochs(), std::vector<int64_t>(4, 0));
}

// Executors 1 and 2 have two shards each, and their leases end together.
class Outage : public testing::Test {
 protected:
  Outage() {
    scene.enter(1);
    scene.enter(2);
    scene.space.revoke_ms = 0;
    rebalance(scene.now_ms, &scene.space);
  }

  ShardScene scene{4};
};

TEST_F(Outage, L52_the_others_keep_their_shards_and_epochs_if_they_return_in_half_a_lease) {
  const std::vector<int64_t> before = scene.epochs();
  scene.now_ms += 3'600'000;
  EXPECT_EQ(scene.enter(2), nullptr);
  scene.now_ms += 499;
  EXPECT_EQ(rebalance(scene.now_ms, &scene.space), 0);
  EXPECT_EQ(scene.call_renew(1), nullptr);
  EXPECT_EQ(scene.owned_by(1), 2);
  EXPECT_EQ(scene.epochs(), before);
  EXPECT_EQ(scene.renew(3), &reasons::lease_unknown);
  EXPECT_EQ(scene.index(3), no_executor) << "an unknown one creates no lease";
}

TEST_F(Outage, one_that_does_not_return_loses_them_then) {
  scene.now_ms += 3'600'000;
  scene.enter(2);
  scene.now_ms += 499;
  scene.enter(2);
  EXPECT_EQ(scene.owned_by(2), 2);
  scene.now_ms += 1;
  scene.call_renew(2);
  EXPECT_EQ(scene.owned_by(2), 4);
  EXPECT_EQ(scene.executor(1).tenure, Tenure::lapsed);
}

TEST_F(Outage, a_dead_one_is_not_awaited_twice_by_one_that_is_always_late) {
  for (const int owned : {2, 4}) {
    scene.now_ms += 1000;
    scene.enter(2);
    EXPECT_EQ(scene.owned_by(2), owned);
  }
}

TEST_F(Outage, one_whose_lease_ended_half_a_lease_earlier_is_not_awaited) {
  scene.now_ms += 500;
  scene.renew(2);
  scene.now_ms += 1000;
  scene.enter(2);
  EXPECT_EQ(scene.owned_by(2), 4);
}

TEST_F(Outage, one_whose_lease_ended_a_little_later_than_that_is) {
  scene.now_ms += 499;
  scene.renew(2);
  scene.now_ms += 1000;
  scene.enter(2);
  EXPECT_EQ(scene.owned_by(2), 2);
}

TEST_F(Outage, a_new_executor_awaits_nobody) {
  scene.now_ms += 1000;
  scene.enter(3);
  EXPECT_EQ(scene.owned_by(3), 4);
}

TEST_F(Outage, there_was_none_if_a_lease_is_running) {
  scene.now_ms += 999;
  scene.enter(3);
  scene.now_ms += 1;
  scene.enter(2);
  EXPECT_EQ(scene.owned_by(1), 0);
}

TEST(Register, stops_at_a_thousand_executors) {
  ShardScene scene(1);
  for (int i = 0; i < most_executors; ++i) {
    ASSERT_EQ(scene.enter(i), nullptr);
  }
  EXPECT_EQ(scene.enter(most_executors), &reasons::too_many_executors);
  scene.now_ms += 1000;
  EXPECT_EQ(scene.enter(most_executors), nullptr) << "the leases of the others have lapsed";
  EXPECT_EQ(scene.owned_by(most_executors), 1);
}

}  // namespace
}  // namespace fence::test
