#include "core/shard/shard_moves.h"

#include <algorithm>

#include "core/base/layer.h"

namespace fence {

namespace {

void note_move(Shard* shard, ShardSpace* space) noexcept {
  shard->changed = true;
  ++space->revision;
}

// Who has a shard, or is about to have it.
int destination(const Shard& shard) noexcept {
  return shard.next != no_executor ? shard.next : shard.owner;
}

}  // namespace

bool give(int executor, Shard* shard, ShardSpace* space) noexcept {
  if (!mint(shard)) {
    return false;
  }
  shard->owner = executor;
  shard->next = no_executor;
  note_move(shard, space);
  return true;
}

void ask_back(int64_t now_ms, int next, Shard* shard, ShardSpace* space) noexcept {
  shard->next = next;
  shard->since_ms = now_ms;
  note_move(shard, space);
}

int64_t recall_time_ms(const Shard& shard, int64_t now_ms, const ShardSpace& space) noexcept {
  if (!layer(Layer::recall_is_heard)) {
    return now_ms;
  }
  // Not the stored deadline alone: on PostgreSQL a renewal that misses the recall may be under way.
  return std::max(space.executors[shard.owner].deadline_ms, now_ms + space.lease_ms);
}

void announce_recalls(int executor, int64_t now_ms, ShardSpace* space) noexcept {
  for (int i = 0; i < space->shard_count; ++i) {
    Shard* shard = &space->shards[i];
    if (shard->owner == executor && shard->next != no_executor && shard->since_ms > now_ms) {
      shard->since_ms = now_ms;
      shard->changed = true;
    }
  }
}

bool is_deposed(const Shard& shard) noexcept {
  return shard.owner != no_executor && shard.next == shard.owner;
}

Shard* deposed_shard_of(int executor, int number, ShardSpace* space) noexcept {
  Shard* shard = number >= 0 && number < space->shard_count ? &space->shards[number] : nullptr;
  return shard != nullptr && shard->owner == executor && is_deposed(*shard) ? shard : nullptr;
}

bool move_deposed(int64_t now_ms, Shard* shard, ShardSpace* space) noexcept {
  const int from = shard->owner;
  const int other = least_loaded(*space, now_ms, from);
  const int to = other != no_executor ? other : from;
  if (!give(to, shard, space)) {
    return false;
  }
  --space->executors[from].load;
  ++space->executors[to].load;
  return true;
}

// The epoch rises only with the next owner, or each handover would use two. Until then judge_shard
// refuses every claim, so the former owner cannot take new keys.
void take_away(int64_t now_ms, Shard* shard, ShardSpace* space) noexcept {
  if (!can_mint(*shard)) {
    return;
  }
  shard->owner = no_executor;
  shard->next = no_executor;
  shard->since_ms = now_ms;
  note_move(shard, space);
}

void forget_request(Shard* shard, ShardSpace* space) noexcept {
  shard->next = no_executor;
  note_move(shard, space);
}

bool can_own(const Executor& executor, int64_t now_ms) noexcept {
  return executor.tenure == Tenure::live && !has_lapsed(executor, now_ms);
}

void count_loads(ShardSpace* space) noexcept {
  for (int i = 0; i < space->executor_count; ++i) {
    space->executors[i].load = 0;
    space->executors[i].inbound = 0;
  }
  for (int i = 0; i < space->shard_count; ++i) {
    const int executor = destination(space->shards[i]);
    if (executor != no_executor) {
      ++space->executors[executor].load;
      space->executors[executor].inbound += space->shards[i].next != no_executor ? 1 : 0;
    }
  }
}

int least_loaded(const ShardSpace& space, int64_t now_ms, int without) noexcept {
  int best = no_executor;
  for (int i = 0; i < space.executor_count; ++i) {
    if (i != without && can_own(space.executors[i], now_ms) &&
        (best == no_executor || space.executors[i].load < space.executors[best].load)) {
      best = i;
    }
  }
  return best;
}

bool is_over(const Executor& executor) noexcept {
  return executor.tenure == Tenure::ended || executor.tenure == Tenure::replaced;
}

const Reason* why_ended(const Executor& executor) noexcept {
  return executor.tenure == Tenure::replaced ? &reasons::lease_replaced : &reasons::lease_ended;
}

void end_tenure(Tenure how, int64_t now_ms, const ShardSpace& space, Executor* executor) noexcept {
  executor->tenure = how;
  executor->deadline_ms = now_ms + leases_remembered * space.lease_ms;
  executor->changed = true;
}

void drop_requests_for(int executor, ShardSpace* space) noexcept {
  for (int i = 0; i < space->shard_count; ++i) {
    if (space->shards[i].next == executor) {
      forget_request(&space->shards[i], space);
    }
  }
}

void take_all_away(int executor, int64_t now_ms, ShardSpace* space) noexcept {
  drop_requests_for(executor, space);
  for (int i = 0; i < space->shard_count; ++i) {
    if (space->shards[i].owner == executor) {
      take_away(now_ms, &space->shards[i], space);
    }
  }
}

// shard_rebalance: an even spread by as few moves as there can be.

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
// A deposed one leaves its owner anyway.
void redirect(int64_t now_ms, Shard* shard, ShardSpace* space) noexcept {
  if (is_deposed(*shard)) {
    return;
  }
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
      ask_back(recall_time_ms(*shard, now_ms, *space), least_loaded(*space, now_ms, from), shard,
               space);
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
