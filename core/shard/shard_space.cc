#include "core/shard/shard_space.h"

#include <algorithm>

#include "core/base/layer.h"
#include "core/shard/shard_moves.h"

namespace fence {

namespace reasons {
const Reason lease_unknown = {Code::lease_not_found, "executor is not registered",
                              "call executor_register"};
const Reason lease_lapsed = {
    Code::lease_not_found, "executor lease has expired",
    "call executor_register, which keeps the shards that have not been reassigned"};
const Reason lease_ended = {Code::lease_not_found, "executor has been deregistered",
                            "call executor_register with a new executor UUID"};
const Reason lease_replaced = {Code::lease_not_found,
                               "executor has been replaced by another process at the same address",
                               "stop this process, or register it at a different address"};
const Reason process_replaced = {
    Code::configuration, "this process has been replaced by another one at the same address",
    "stop this process, or register it at a different address"};
const Reason lease_of_other = {Code::configuration,
                               "executor is already registered with a different writer or address",
                               "pass a new random UUID for each executor lease"};
const Reason address_shared = {
    Code::configuration, "executor at this address was replaced twice within one lease period",
    "check for two processes that share the address or one that keeps restarting, then stop one or "
    "wait for one lease period"};
const Reason too_many_executors = {
    Code::capacity, "shard space has reached its limit of 1000 executors",
    "wait for executor leases to expire, or use another shard space"};
const Reason other_shard_count = {
    Code::configuration,
    "shard space already exists with %n shards, and the number cannot be changed",
    "pass %n as shards, or create another shard space"};
}  // namespace reasons

namespace {

bool owns_any(int executor, const ShardSpace& space) noexcept {
  for (int i = 0; i < space.shard_count; ++i) {
    if (space.shards[i].owner == executor) {
      return true;
    }
  }
  return false;
}

}  // namespace

void sweep(int64_t now_ms, ShardSpace* space) noexcept {
  for (int i = 0; i < space->executor_count; ++i) {
    Executor* one = &space->executors[i];
    if (one->tenure == Tenure::gone || one->busy || !has_lapsed(*one, now_ms)) {
      continue;
    }
    // Of one that has ended what could not move then, and may be able to now.
    take_all_away(i, now_ms, space);
    if (owns_any(i, *space)) {
      continue;
    }
    if (one->tenure == Tenure::live) {
      end_tenure(Tenure::lapsed, now_ms, *space, one);
    } else {
      one->tenure = Tenure::gone;
      one->changed = true;
    }
  }
}

namespace {

// With a revoke_ms of 0, the owner is not waited for at all.
bool is_overdue(const Shard& shard, int64_t revoke_ms, int64_t now_ms) noexcept {
  return shard.owner != no_executor && shard.next != no_executor &&
         (revoke_ms == 0 || now_ms - shard.since_ms >= revoke_ms);
}

}  // namespace

void hand_over(int64_t now_ms, ShardSpace* space) noexcept {
  count_loads(space);
  for (int i = 0; i < space->shard_count; ++i) {
    Shard* shard = &space->shards[i];
    if (is_overdue(*shard, space->revoke_ms, now_ms) &&
        !(is_deposed(*shard) ? move_deposed(now_ms, shard, space)
                             : give(shard->next, shard, space))) {
      forget_request(shard, space);
    }
  }
}

void give_out(int64_t now_ms, ShardSpace* space) noexcept {
  if (now_ms < space->withheld_until_ms) {
    return;
  }
  count_loads(space);
  for (int i = 0; i < space->shard_count; ++i) {
    Shard* shard = &space->shards[i];
    const int to =
        shard->owner == no_executor ? least_loaded(*space, now_ms, no_executor) : no_executor;
    if (to != no_executor && give(to, shard, space)) {
      ++space->executors[to].load;
    }
  }
}

namespace {

constexpr const char* tenure_names[] = {"live", "lapsed", "ended", "replaced"};

}  // namespace

const char* tenure_name(Tenure tenure) noexcept {
  return tenure_names[static_cast<size_t>(tenure)];
}

bool parse_tenure(std::string_view name, Tenure* tenure) noexcept {
  for (const Tenure one : {Tenure::live, Tenure::lapsed, Tenure::ended, Tenure::replaced}) {
    if (name == tenure_name(one)) {
      *tenure = one;
      return true;
    }
  }
  return false;
}

bool has_lapsed(const Executor& executor, int64_t now_ms) noexcept {
  return now_ms >= executor.deadline_ms;
}

int64_t remaining_ms(const Executor& executor, int64_t now_ms) noexcept {
  return has_lapsed(executor, now_ms) ? 0 : executor.deadline_ms - now_ms;
}

int64_t renewed_deadline(const Executor& executor, int64_t lease_ms, int64_t now_ms) noexcept {
  const int64_t deadline = now_ms + lease_ms;
  return deadline > executor.deadline_ms ? deadline : executor.deadline_ms;
}

int find_executor(const ShardSpace& space, const WriterHash& id) noexcept {
  for (int i = 0; i < space.executor_count; ++i) {
    if (space.executors[i].tenure != Tenure::gone && space.executors[i].id == id) {
      return i;
    }
  }
  return no_executor;
}

const Reason* judge_lease(const Executor& executor, bool known, int64_t now_ms) noexcept {
  if (!known || executor.tenure == Tenure::gone) {
    return &reasons::lease_unknown;
  }
  if (is_over(executor)) {
    return why_ended(executor);
  }
  const bool lapsed = executor.tenure == Tenure::lapsed || has_lapsed(executor, now_ms);
  return lapsed && layer(Layer::lease_check) ? &reasons::lease_lapsed : nullptr;
}

void settle(int64_t now_ms, ShardSpace* space) noexcept {
  sweep(now_ms, space);
  hand_over(now_ms, space);
  give_out(now_ms, space);
}

Maybe<int64_t> settled_revision(int64_t now_ms, ShardSpace* copy) noexcept {
  const int64_t stored = copy->revision;
  settle(now_ms, copy);
  return copy->revision == stored ? Maybe<int64_t>(stored) : Maybe<int64_t>();
}

bool depose_shard(int number, int64_t now_ms, ShardSpace* space) noexcept {
  Shard* shard = &space->shards[number];
  const bool owned = shard->owner != no_executor;
  // Unlike a rebalance, this does not wait until the owner is told, because the owner may hang.
  const int64_t since_ms = shard->next != no_executor ? std::min(shard->since_ms, now_ms) : now_ms;
  if (owned && can_mint(*shard) && !(is_deposed(*shard) && since_ms == shard->since_ms)) {
    ask_back(since_ms, shard->owner, shard, space);
  }
  // Settling first could give the shard to a successor, which would then be deposed.
  settle(now_ms, space);
  return owned;
}

int64_t next_due_ms(const ShardSpace& space, int64_t now_ms) noexcept {
  int64_t due = now_ms < space.withheld_until_ms ? space.withheld_until_ms : INT64_MAX;
  for (int i = 0; i < space.executor_count; ++i) {
    const Executor& one = space.executors[i];
    // One that has lapsed and is still there has shards that cannot move.
    const bool waits = one.busy || !has_lapsed(one, now_ms);
    if (one.tenure != Tenure::gone && waits && one.deadline_ms < due) {
      due = one.deadline_ms;
    }
  }
  for (int i = 0; i < space.shard_count; ++i) {
    const Shard& shard = space.shards[i];
    if (shard.next != no_executor && shard.since_ms + space.revoke_ms < due) {
      due = shard.since_ms + space.revoke_ms;
    }
  }
  // A renewal that was under way kept somebody from being judged: look again soon.
  const int64_t soonest = now_ms + 1;
  return due < soonest ? soonest : due;
}

int release_shards(int self, const int* shards, int count, int64_t now_ms,
                   ShardSpace* space) noexcept {
  int released = 0;
  count_loads(space);
  for (int i = 0; i < count; ++i) {
    if (shards[i] < 0 || shards[i] >= space->shard_count) {
      continue;
    }
    Shard* shard = &space->shards[shards[i]];
    if (shard->owner != self || !can_mint(*shard) || is_deposed(*shard)) {
      continue;
    }
    ++released;
    const int wanted = shard->next;
    const int to = wanted != no_executor && can_own(space->executors[wanted], now_ms)
                       ? wanted
                       : least_loaded(*space, now_ms, self);
    if (to == no_executor || !give(to, shard, space)) {
      take_away(now_ms, shard, space);
    } else if (to != wanted) {
      ++space->executors[to].load;
    }
  }
  // These come last, because one may return to its owner, and the list may name it twice.
  for (int i = 0; i < count; ++i) {
    Shard* shard = deposed_shard_of(self, shards[i], space);
    released += shard != nullptr && move_deposed(now_ms, shard, space) ? 1 : 0;
  }
  return released;
}

void deregister_executor(int self, int64_t now_ms, ShardSpace* space) noexcept {
  take_all_away(self, now_ms, space);
  end_tenure(Tenure::ended, now_ms, *space, &space->executors[self]);
  settle(now_ms, space);
}

void take_report(int self, const Report& report, ShardSpace* space) noexcept {
  const auto own = [&](int shard) {
    return shard >= 0 && shard < space->shard_count &&
                   (space->shards[shard].owner == self || !layer(Layer::own_evidence))
               ? &space->shards[shard]
               : nullptr;
  };
  for (int i = 0; i < report.claimed_count; ++i) {
    if (Shard* shard = own(report.claimed[i].shard)) {
      note_claimed(report.claimed[i].epoch, shard);
    }
  }
  for (int i = 0; i < report.conflict_count; ++i) {
    Shard* shard = own(report.conflicts[i].shard);
    if (shard != nullptr && is_news(*shard, report.conflicts[i])) {
      note_conflict(report.conflicts[i], shard);
      ++space->revision;
    }
  }
}

void mint_all(int64_t floor, ShardSpace* space) noexcept {
  space->incarnation = std::max(space->incarnation, floor) + 1;
  for (int i = 0; i < space->shard_count; ++i) {
    note_claimed(floor, &space->shards[i]);
    if (space->shards[i].owner != no_executor && mint(&space->shards[i])) {
      ++space->revision;
    }
  }
}

void restart_clock(int64_t now_ms, ShardSpace* space) noexcept {
  for (int i = 0; i < space->executor_count; ++i) {
    Executor* one = &space->executors[i];
    one->deadline_ms =
        now_ms + space->lease_ms * (one->tenure == Tenure::live ? 1 : leases_remembered);
    one->replaced_ms = now_ms;
    one->changed = true;
  }
  for (int i = 0; i < space->shard_count; ++i) {
    Shard* shard = &space->shards[i];
    const bool recalled = shard->owner != no_executor && shard->next != no_executor;
    shard->since_ms = recalled ? recall_time_ms(*shard, now_ms, *space) : now_ms;
    shard->changed = true;
  }
}

namespace {

const OwnedShard* find_owned(const OwnedShards& holding, int shard) noexcept {
  for (int low = 0, high = holding.count; low < high;) {
    const int middle = low + (high - low) / 2;
    if (holding.shards[middle].shard == shard) {
      return &holding.shards[middle];
    }
    (holding.shards[middle].shard < shard ? low : high) =
        holding.shards[middle].shard < shard ? middle + 1 : middle;
  }
  return nullptr;
}

Shard as_shard(const OwnedShard& owned) noexcept {
  Shard shard;
  shard.epoch = owned.epoch;
  shard.seen = owned.seen;
  return shard;
}

void put_shards(const OwnedShards& holding, bool asked_back, JsonText* json) noexcept {
  json->put("[");
  for (int i = 0; i < holding.count; ++i) {
    if (asked_back && !holding.shards[i].asked_back) {
      continue;
    }
    json->next_element();
    json->put("{\"shard\":");
    json->put_integer(holding.shards[i].shard);
    json->put(",\"epoch\":");
    json->put_number_or_null(holding.shards[i].epoch);
    json->put("}");
  }
  json->put("]");
}

}  // namespace

bool has_news(const Report& report, const OwnedShards& holding) noexcept {
  if (!layer(Layer::own_evidence)) {
    return report.claimed_count + report.conflict_count > 0;
  }
  for (int i = 0; i < report.claimed_count; ++i) {
    const OwnedShard* owned = find_owned(holding, report.claimed[i].shard);
    if (owned != nullptr && is_news(as_shard(*owned), report.claimed[i].epoch)) {
      return true;
    }
  }
  for (int i = 0; i < report.conflict_count; ++i) {
    const OwnedShard* owned = find_owned(holding, report.conflicts[i].shard);
    if (owned != nullptr && is_news(as_shard(*owned), report.conflicts[i])) {
      return true;
    }
  }
  return false;
}

void put_lease(const UuidText& executor, int64_t left_ms, const OwnedShards& holding,
               JsonText* json) noexcept {
  json->put("{\"executor\":");
  json->put_name(executor.text);
  json->put(",\"remaining_ms\":");
  json->put_number_or_null(left_ms);
  json->put(",\"incarnation\":");
  json->put_number_or_null(holding.incarnation);
  json->put(",\"revision\":");
  json->put_number_or_null(holding.revision);
  json->put(",\"shards\":");
  put_shards(holding, false, json);
  json->put(",\"revoke\":");
  put_shards(holding, true, json);
  json->put("}");
}

}  // namespace fence
