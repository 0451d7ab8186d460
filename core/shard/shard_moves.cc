#include "core/shard/shard_moves.h"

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

}  // namespace fence
