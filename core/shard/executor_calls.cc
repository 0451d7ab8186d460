#include "core/shard/executor_calls.h"

#include <algorithm>

#include "core/shard/shard_moves.h"

namespace fence {

namespace {

const Reason* find_running(const WriterHash& id, int64_t now_ms, const ShardSpace& space,
                           int* self) noexcept {
  *self = find_executor(space, id);
  const bool known = *self != no_executor;
  return judge_lease(known ? space.executors[*self] : Executor(), known, now_ms);
}

}  // namespace

const Reason* renew_executor(const WriterHash& id, const Report& report, int64_t now_ms,
                             ShardSpace* space, int* self) noexcept {
  if (const Reason* refused = find_running(id, now_ms, *space, self)) {
    return refused;
  }
  Executor* executor = &space->executors[*self];
  executor->deadline_ms = renewed_deadline(*executor, space->lease_ms, now_ms);
  executor->changed = true;
  // The report comes second, so that it counts for the shards that this call inherits.
  settle(now_ms, space);
  take_report(*self, report, space);
  announce_recalls(*self, now_ms, space);
  return nullptr;
}

bool has_new_recall(const OwnedShards& holding, int64_t now_ms) noexcept {
  return std::any_of(holding.shards, holding.shards + holding.count, [&](const OwnedShard& one) {
    return one.asked_back && one.since_ms > now_ms;
  });
}

const Reason* release_listed_shards(const WriterHash& id, const int* shards, int count,
                                    int64_t now_ms, ShardSpace* space, int* released) noexcept {
  int self = no_executor;
  if (const Reason* refused = find_running(id, now_ms, *space, &self)) {
    return refused;
  }
  // If settle() returned an overdue one to a lone executor, this release would leave it ownerless.
  for (int i = 0; i < count; ++i) {
    if (Shard* shard = deposed_shard_of(self, shards[i], space)) {
      shard->since_ms = now_ms;
    }
  }
  settle(now_ms, space);  // afterwards, it would return a shard that nobody else can take
  *released = release_shards(self, shards, count, now_ms, space);
  return nullptr;
}

bool end_executor_lease(const WriterHash& id, int64_t now_ms, ShardSpace* space) noexcept {
  int self = no_executor;
  const bool runs = find_running(id, now_ms, *space, &self) == nullptr;
  runs ? deregister_executor(self, now_ms, space) : settle(now_ms, space);
  return runs;
}

}  // namespace fence
