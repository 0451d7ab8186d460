// Any sequence of calls, from a fixed seed: what must hold of the shards after each of them.
#include <algorithm>
#include <map>
#include <random>

#include "regress/core/shard_scene.h"

namespace fence::test {
namespace {

constexpr int shard_count = 24;
constexpr int steps = 4000;

class Fleet {
 public:
  explicit Fleet(unsigned seed) : random_(seed), scene_(shard_count) {}

  void run() {
    for (int step = 0; step < steps && !testing::Test::HasFatalFailure(); ++step) {
      const ShardSpace& space = scene_.space;
      before_.assign(space.shards, space.shards + shard_count);
      before_revision_ = space.revision;
      SCOPED_TRACE("step " + std::to_string(step) + ": " + act());
      check_epochs();
      check_owners();
      check_revision();
    }
    settle_down();
  }

 private:
  int pick(int most) { return std::uniform_int_distribution<int>(0, most - 1)(random_); }
  int some_executor() { return pick(7); }

  int living() const {
    int count = 0;
    for (int i = 0; i < scene_.space.executor_count; ++i) {
      const Executor& one = scene_.space.executors[i];
      count += one.tenure == Tenure::live && !has_lapsed(one, scene_.now_ms) ? 1 : 0;
    }
    return count;
  }

  const char* act() {
    last_rebalanced_ = false;
    gave_up_ = false;
    switch (pick(9)) {
      case 0:
        scene_.now_ms += pick(700);
        return "time passes";
      case 1:
        return enter();
      case 2:
      case 3:
        scene_.renew(current(some_executor()));
        return "renew";
      case 4:
        return report();
      case 5:
        settle(scene_.now_ms, &scene_.space);
        return "settle";
      case 6:
        rebalance(scene_.now_ms, &scene_.space);
        last_rebalanced_ = true;
        return "rebalance";
      case 7:
        return release();
      default:
        return leave();
    }
  }

  // The lease that a process works under; it takes a new one when the old one has ended.
  int current(int process) { return process * 10'000 + generation_[process]; }

  const char* enter() {
    const int process = some_executor();
    if (pick(3) == 0) {
      ++generation_[process];
    }
    // Forgotten executors are taken out as the engines do it; here there is room enough.
    if (scene_.space.executor_count < most_executors) {
      const Reason* refused =
          scene_.enter(current(process), "host-" + std::to_string(process),
                       {{pick(shard_count), pick(50)}, {pick(shard_count), INT64_MAX - pick(2)}});
      if (refused == &reasons::lease_ended || refused == &reasons::lease_replaced) {
        ++generation_[process];
      }
    }
    return "register";
  }

  const char* report() {
    const int self = scene_.index(current(some_executor()));
    if (self != no_executor) {
      const HeldShard claimed = {pick(shard_count + 2) - 1, pick(3) == 0 ? INT64_MAX : pick(90)};
      const Conflict conflict = {pick(shard_count + 2) - 1, pick(90), pick(2) == 0};
      take_report(self, {&claimed, 1, &conflict, 1}, &scene_.space);
    }
    return "report";
  }

  const char* release() {
    const int self = scene_.index(current(some_executor()));
    if (self != no_executor) {
      const int shards[] = {pick(shard_count), pick(shard_count)};
      release_shards(self, shards, 2, scene_.now_ms, &scene_.space);
      gave_up_ = true;
    }
    return "release";
  }

  const char* leave() {
    const int process = some_executor();
    const int self = scene_.index(current(process));
    if (self != no_executor && pick(4) == 0) {
      deregister_executor(self, scene_.now_ms, &scene_.space);
      ++generation_[process];
    }
    return "deregister";
  }

  // Never fall; rise whenever a shard gets an owner that it did not have; and what somebody once
  // owned at an epoch nobody else ever owns at the same.
  void check_epochs() {
    for (int i = 0; i < shard_count; ++i) {
      const Shard& now = scene_.space.shards[i];
      const Shard& was = before_[static_cast<size_t>(i)];
      ASSERT_GE(now.epoch, was.epoch) << i;
      ASSERT_GE(now.seen, now.epoch) << i;
      ASSERT_GE(now.seen, was.seen) << i;
      if (now.owner == no_executor) {
        continue;
      }
      if (now.owner != was.owner) {
        ASSERT_GT(now.epoch, was.seen) << i << ": minted above all evidence";
        const Executor& owner = scene_.space.executors[now.owner];
        ASSERT_TRUE(owner.tenure == Tenure::live && !has_lapsed(owner, scene_.now_ms)) << i;
        check_may_move(was);
      }
      const auto [known, added] = held_.emplace(std::pair(i, now.epoch), now.owner);
      ASSERT_EQ(known->second, now.owner) << i << ": an epoch with two owners";
    }
  }

  // Who still lives was asked, and had its time, unless it gave the shard up itself.
  void check_may_move(const Shard& was) {
    if (was.owner == no_executor || gave_up_) {
      return;
    }
    const Executor& owner = scene_.space.executors[was.owner];
    const bool lives = owner.tenure == Tenure::live && !has_lapsed(owner, scene_.now_ms);
    const bool had_its_time =
        was.next != no_executor && scene_.now_ms - was.since_ms >= scene_.space.revoke_ms;
    ASSERT_TRUE(!lives || had_its_time);
  }

  // A request has an owner to ask and somebody who can take the shard.
  void check_owners() {
    for (int i = 0; i < shard_count; ++i) {
      const Shard& now = scene_.space.shards[i];
      if (now.next == no_executor) {
        continue;
      }
      ASSERT_NE(now.owner, no_executor) << i;
      ASSERT_NE(now.next, now.owner) << i;
      ASSERT_EQ(scene_.space.executors[now.next].tenure, Tenure::live) << i;
    }
    if (last_rebalanced_ && living() > 0) {
      check_even();
    }
  }

  // Nobody is asked for more than it has above its share.
  void check_even() {
    std::vector<int> meant(static_cast<size_t>(scene_.space.executor_count));
    for (int i = 0; i < shard_count; ++i) {
      const Shard& shard = scene_.space.shards[i];
      ASSERT_NE(shard.owner, no_executor) << i;
      ++meant[static_cast<size_t>(shard.next != no_executor ? shard.next : shard.owner)];
    }
    for (int i = 0; i < scene_.space.executor_count; ++i) {
      const Executor& one = scene_.space.executors[i];
      if (one.tenure == Tenure::live && !has_lapsed(one, scene_.now_ms)) {
        ASSERT_GE(meant[static_cast<size_t>(i)], shard_count / living());
        ASSERT_LE(meant[static_cast<size_t>(i)], (shard_count + living() - 1) / living());
      }
    }
  }

  void check_revision() {
    bool differs = false;
    for (int i = 0; i < shard_count; ++i) {
      const Shard& now = scene_.space.shards[i];
      const Shard& was = before_[static_cast<size_t>(i)];
      const bool moved = now.owner != was.owner || now.epoch != was.epoch || now.next != was.next;
      ASSERT_TRUE(!moved || now.changed) << i << ": to be stored";
      differs = differs || moved;
      scene_.space.shards[i].changed = false;
    }
    if (differs) {
      ASSERT_GT(scene_.space.revision, before_revision_);
    }
  }

  // Once executors live and nothing else happens, two steps later every shard has a live owner,
  // and from then on none moves.
  void settle_down() {
    scene_.now_ms += 100'000;
    for (int process = 0; process < 3; ++process) {
      ++generation_[process];
      ASSERT_EQ(scene_.enter(current(process), "late-" + std::to_string(process)), nullptr);
    }
    rebalance(scene_.now_ms, &scene_.space);
    for (int process = 0; process < 3; ++process) {
      scene_.call_renew(current(process));
    }
    scene_.now_ms += scene_.space.revoke_ms;
    settle(scene_.now_ms, &scene_.space);
    for (int process = 0; process < 3; ++process) {
      ASSERT_EQ(scene_.owned_by(current(process)), shard_count / 3);
    }
    const int64_t revision = scene_.space.revision;
    ASSERT_EQ(rebalance(scene_.now_ms, &scene_.space), 0);
    ASSERT_EQ(scene_.space.revision, revision);
  }

  std::mt19937 random_;
  ShardScene scene_;
  std::map<int, int> generation_;
  std::vector<Shard> before_;
  int64_t before_revision_ = 0;
  bool last_rebalanced_ = false;
  bool gave_up_ = false;
  std::map<std::pair<int, int64_t>, int> held_;
};

class ShardProperty : public testing::TestWithParam<unsigned> {};

TEST_P(ShardProperty, any_sequence_of_calls) { Fleet(GetParam()).run(); }

INSTANTIATE_TEST_SUITE_P(Seeds, ShardProperty, testing::Range(1U, 41U));

// The fewest moves: as many as the executors have too many of, and no more.
TEST(ShardMoves, are_as_few_as_there_can_be) {
  std::mt19937 random(7);
  for (int round = 0; round < 300; ++round) {
    const int shards = static_cast<int>(random() % 60) + 1;
    const int executors = static_cast<int>(random() % 9) + 1;
    ShardScene scene(shards);
    for (int i = 0; i < executors; ++i) {
      ASSERT_EQ(scene.enter(i), nullptr);
    }
    std::vector<int> load(static_cast<size_t>(executors));
    for (int i = 0; i < shards; ++i) {
      const auto owner = random() % static_cast<unsigned>(executors);
      scene.shard(i).owner = static_cast<int>(owner);
      ++load[owner];
    }
    std::sort(load.begin(), load.end(), std::greater<>());
    int fewest = 0;
    for (int i = 0; i < executors; ++i) {
      const int share = shards / executors + (i < shards % executors ? 1 : 0);
      fewest += std::max(0, load[static_cast<size_t>(i)] - share);
    }
    EXPECT_EQ(rebalance(scene.now_ms, &scene.space), fewest) << shards << " over " << executors;
  }
}

}  // namespace
}  // namespace fence::test
