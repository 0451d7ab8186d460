// When and where a deposed shard moves, and when shard_revision finds a change due.
// marks: quick
#include "regress/core/shard_scene.h"

namespace fence::test {
namespace {

// Executors 1, 2 and 3 have three, two and one of the shards 0 to 5, in that order.
class Depose : public testing::Test, public ShardScene {
 protected:
  Depose() : ShardScene(6) {
    for (const int number : {1, 2, 3}) {
      enter(number);
    }
    give_to(2, 3);
    give_to(2, 4);
    give_to(3, 5);
  }

  void give_to(int number, int which) { shard(which).owner = index(number); }
  bool depose(int which) { return depose_shard(which, now_ms, &space); }
  void wait(int64_t ms) {
    now_ms += ms;
    settle(now_ms, &space);
  }
  int release(int number, std::vector<int> which) {
    int released = 0;
    EXPECT_EQ(release_listed_shards(hash_of(number), which.data(), static_cast<int>(which.size()),
                                    now_ms, &space, &released),
              nullptr);
    return released;
  }
};

TEST_F(Depose, moves_after_revoke_ms_although_the_owner_is_never_told) {
  EXPECT_TRUE(depose(0));
  const int64_t revision = space.revision;
  wait(space.revoke_ms - 1);
  EXPECT_TRUE(depose(0));
  EXPECT_EQ(space.revision, revision);
  EXPECT_EQ(shard(0).owner, index(1));
  wait(1);
  EXPECT_EQ(shard(0).owner, index(3));
  EXPECT_EQ(shard(0).epoch, 1);
}

TEST_F(Depose, spreads_several_shards_over_the_others) {
  for (const int which : {0, 1, 2}) {
    depose(which);
  }
  wait(space.revoke_ms);
  EXPECT_EQ(owned_by(2), 3);
  EXPECT_EQ(owned_by(3), 3);
}

TEST_F(Depose, starts_the_time_of_a_recall_that_the_owner_has_not_heard) {
  ASSERT_EQ(rebalance(now_ms, &space), 1);
  wait(space.revoke_ms);
  ASSERT_EQ(shard(0).next, index(3));
  depose(0);
  wait(space.revoke_ms);
  EXPECT_EQ(shard(0).owner, index(3));
}

TEST_F(Depose, outlasts_a_rebalance_and_the_end_of_the_least_loaded) {
  depose(3);
  rebalance(now_ms, &space);
  deregister_executor(index(3), now_ms, &space);
  wait(space.revoke_ms);
  EXPECT_EQ(shard(3).owner, index(1));
}

TEST_F(Depose, counts_towards_what_a_rebalance_takes_from_the_owner) {
  depose(2);
  EXPECT_EQ(rebalance(now_ms, &space), 1);
  EXPECT_EQ(release(1, {2}), 1);
  EXPECT_EQ(shard(2).owner, index(3));
}

TEST_F(Depose, gives_the_shard_to_a_process_that_replaces_the_owner) {
  depose(0);
  ASSERT_EQ(enter(4, "host-1"), nullptr);
  EXPECT_EQ(owned_by(4), 3);
}

TEST_F(Depose, leaves_the_successor_of_an_expired_owner_alone) {
  now_ms += space.lease_ms - 1;
  renew(2);
  now_ms += 1;
  EXPECT_TRUE(depose(0));
  EXPECT_EQ(shard(0).owner, index(2));
  EXPECT_EQ(shard(0).next, no_executor);
}

TEST_F(Depose, returns_the_shard_to_a_lone_executor_that_releases_it_late) {
  deregister_executor(index(2), now_ms, &space);
  deregister_executor(index(3), now_ms, &space);
  depose(0);
  now_ms += space.revoke_ms;
  EXPECT_EQ(release(1, {0, 0}), 1);
  EXPECT_EQ(shard(0).owner, index(1));
  EXPECT_EQ(shard(0).epoch, 1);
}

TEST(Revision, is_unknown_only_while_a_change_is_due) {
  ShardScene scene(2);
  scene.enter(1);
  scene.enter(2);
  const int64_t revision = scene.space.revision;
  const int64_t due_ms = next_due_ms(scene.space, scene.now_ms);
  scene.now_ms = due_ms - 1;
  scene.renew(1);
  // Only an executor without shards has expired, which concerns nobody else.
  const Maybe<int64_t> idle = settled_revision(due_ms, &scene.space);
  EXPECT_TRUE(idle.known && idle.value == revision);
  EXPECT_FALSE(settled_revision(scene.executor(1).deadline_ms, &scene.space).known);
}

}  // namespace
}  // namespace fence::test
