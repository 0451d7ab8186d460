// shard_rebalance: an even spread by as few moves as there can be.
#include "core/shard/shard_moves.h"

namespace fence {

namespace {

// Gives the shards that do not come out even to those that have more than the quota: first to those
// that would have to be asked for one, then to those that only had one on its way.
void spread_uneven(int quota, int uneven, int64_t now_ms, ShardSpace* space) noexcept {
  for (const bool asked : {true, false}) {
    for (int i = 0; i < space->executor_count; ++i) {
      Executor* one = &space->executors[i];
      const bool would_be_asked = one->load - quota > one->inbound;
      if (uneven > 0 && can_own(*one, now_ms) && one->load > quota && would_be_asked == asked) {
        --one->excess;
        --uneven;
      }
    }
  }
}

// Sets excess: what an executor has above what it may keep, the quota or one more.
void find_excess(int64_t now_ms, ShardSpace* space) noexcept {
  int total = 0;
  int living = 0;
  for (int i = 0; i < space->executor_count; ++i) {
    const Executor& one = space->executors[i];
    living += can_own(one, now_ms) ? 1 : 0;
    total += can_own(one, now_ms) ? one.load : 0;
  }
  const int quota = living > 0 ? total / living : 0;
  for (int i = 0; i < space->executor_count; ++i) {
    Executor* one = &space->executors[i];
    one->excess = can_own(*one, now_ms) && one->load > quota ? one->load - quota : 0;
  }
  spread_uneven(quota, living > 0 ? total % living : 0, now_ms, space);
}

// One that is on its way to somebody who has too many goes elsewhere, or stays with its owner.
void redirect(int64_t now_ms, Shard* shard, ShardSpace* space) noexcept {
  const int to = least_loaded(*space, now_ms, no_executor);
  if (to == shard->owner) {
    forget_request(shard, space);
  } else {
    ask_back(shard->since_ms, to, shard, space);
  }
}

bool may_move(const Shard& shard, int64_t now_ms, const ShardSpace& space) noexcept {
  return shard.owner != no_executor && can_own(space.executors[shard.owner], now_ms) &&
         can_mint(shard);
}

// Takes from those that have too many: what is on its way to them, or what they own.
void spread(bool on_its_way, int64_t now_ms, ShardSpace* space) noexcept {
  for (int i = 0; i < space->shard_count; ++i) {
    Shard* shard = &space->shards[i];
    const int from = shard->next != no_executor ? shard->next : shard->owner;
    if ((shard->next != no_executor) != on_its_way || !may_move(*shard, now_ms, *space) ||
        space->executors[from].excess == 0) {
      continue;
    }
    --space->executors[from].excess;
    --space->executors[from].load;
    if (on_its_way) {
      redirect(now_ms, shard, space);
    } else {
      ask_back(now_ms, least_loaded(*space, now_ms, from), shard, space);
    }
    const int to = shard->next != no_executor ? shard->next : shard->owner;
    ++space->executors[to].load;
  }
}

}  // namespace

int rebalance(int64_t now_ms, ShardSpace* space) noexcept {
  settle(now_ms, space);
  count_loads(space);
  find_excess(now_ms, space);
  spread(true, now_ms, space);
  spread(false, now_ms, space);
  int pending = 0;
  for (int i = 0; i < space->shard_count; ++i) {
    pending += space->shards[i].next != no_executor ? 1 : 0;
  }
  hand_over(now_ms, space);
  return pending;
}

}  // namespace fence
