// executor_register: who gets a lease, whom it replaces, and what it is given first.
#include "core/base/layer.h"
#include "core/shard/shard_moves.h"

namespace fence {

namespace {

// If no lease is running, the database was probably away, and the others are about to return too.
// One whose lease ended long before the caller's had died earlier. That includes one that has
// missed this chance before. A caller that was swept has lapsed before all that were not.
void await_others(const Executor& first, int64_t now_ms, ShardSpace* space) noexcept {
  if (least_loaded(*space, now_ms, no_executor) != no_executor || !layer(Layer::return_grace)) {
    return;
  }
  const int64_t grace_ms = space->lease_ms / 2;
  const int64_t dead_by = first.tenure == Tenure::live ? first.deadline_ms - grace_ms : INT64_MIN;
  for (int i = 0; i < space->executor_count; ++i) {
    Executor* one = &space->executors[i];
    if (one->tenure == Tenure::live && !one->busy && one->deadline_ms > dead_by) {
      one->deadline_ms = now_ms + grace_ms;
      one->changed = true;
    }
  }
}

const Reason* refresh(const Registration& registration, int64_t now_ms, ShardSpace* space,
                      Executor* known) noexcept {
  if (is_over(*known)) {
    return why_ended(*known);
  }
  if (known->writer != registration.writer || known->address != registration.address) {
    return &reasons::lease_of_other;
  }
  await_others(*known, now_ms, space);
  const int64_t lease_ms = space->lease_ms;
  known->deadline_ms = known->tenure == Tenure::live ? renewed_deadline(*known, lease_ms, now_ms)
                                                     : now_ms + lease_ms;
  known->tenure = Tenure::live;
  known->changed = true;
  return nullptr;
}

int find_at_address(const ShardSpace& space, std::string_view address) noexcept {
  for (int i = 0; i < space.executor_count; ++i) {
    if (space.executors[i].tenure == Tenure::live && space.executors[i].address == address) {
      return i;
    }
  }
  return no_executor;
}

// Has another process taken the place of this one there? One that was frozen, and does not know,
// would throw it out again.
bool was_replaced(const Registration& registration, const ShardSpace& space) noexcept {
  for (int i = 0; i < space.executor_count; ++i) {
    const Executor& one = space.executors[i];
    if (one.tenure == Tenure::replaced && one.writer == registration.writer &&
        one.address == registration.address) {
      return true;
    }
  }
  return false;
}

// False: once too often.
bool count_replacement(const Executor& old, int64_t lease_ms, int64_t now_ms,
                       Executor* made) noexcept {
  const bool recent = old.replacements > 0 && now_ms - old.replaced_ms < lease_ms;
  made->replacements = recent ? old.replacements + 1 : 1;
  made->replaced_ms = recent ? old.replaced_ms : now_ms;
  return made->replacements <= most_replacements;
}

// What the executor remembers of shards that are that one's, before they are minted.
void note_previous(const Registration& registration, int owner, ShardSpace* space) noexcept {
  for (int i = 0; i < registration.previous_count; ++i) {
    const HeldShard& held = registration.previous[i];
    if (held.shard >= 0 && held.shard < space->shard_count &&
        space->shards[held.shard].owner == owner) {
      note_claimed(held.epoch, &space->shards[held.shard]);
    }
  }
}

void take_over(int old, int self, ShardSpace* space) noexcept {
  for (int i = 0; i < space->shard_count; ++i) {
    Shard* shard = &space->shards[i];
    if (shard->owner == old && (shard->next == no_executor || is_deposed(*shard))) {
      give(self, shard, space);
    } else if (shard->owner == old && !give(shard->next, shard, space)) {
      forget_request(shard, space);
    } else if (shard->next == old) {
      ask_back(shard->since_ms, self, shard, space);
    }
  }
}

// Whoever was at the address before is over, also one whose lease had lapsed.
void end_predecessors(int self, int64_t now_ms, ShardSpace* space) noexcept {
  const Executor& successor = space->executors[self];
  for (int i = 0; i < space->executor_count; ++i) {
    Executor* one = &space->executors[i];
    if (i != self && !is_over(*one) && one->tenure != Tenure::gone &&
        one->address == successor.address) {
      const bool by_itself = one->writer == successor.writer;
      end_tenure(by_itself ? Tenure::ended : Tenure::replaced, now_ms, *space, one);
    }
  }
}

bool is_full(const ShardSpace& space) noexcept {
  int count = 0;
  for (int i = 0; i < space.executor_count; ++i) {
    count += space.executors[i].tenure != Tenure::gone ? 1 : 0;
  }
  return count >= most_executors;
}

// First what has lapsed, and then what is remembered of it.
void make_room(int64_t now_ms, ShardSpace* space) noexcept {
  sweep(now_ms, space);
  for (int i = 0; i < space->executor_count && is_full(*space); ++i) {
    Executor* one = &space->executors[i];
    if (one->tenure == Tenure::lapsed) {
      one->tenure = Tenure::gone;
      one->changed = true;
    }
  }
}

const Reason* add(const Registration& registration, int64_t now_ms, ShardSpace* space,
                  int* self) noexcept {
  Executor made;
  made.id = registration.id;
  made.writer = registration.writer;
  made.address = registration.address;
  made.deadline_ms = now_ms + space->lease_ms;
  made.changed = true;
  const int old = find_at_address(*space, registration.address);
  if (old != no_executor && can_own(space->executors[old], now_ms) &&
      space->executors[old].writer != registration.writer && was_replaced(registration, *space)) {
    return &reasons::process_replaced;
  }
  if (old != no_executor &&
      !count_replacement(space->executors[old], space->lease_ms, now_ms, &made)) {
    return &reasons::address_shared;
  }
  if (is_full(*space)) {
    make_room(now_ms, space);
  }
  if (is_full(*space)) {
    return &reasons::too_many_executors;
  }
  *self = space->executor_count++;
  space->executors[*self] = made;
  if (old != no_executor && space->executors[old].tenure == Tenure::live) {
    note_previous(registration, old, space);
    take_over(old, *self, space);
  }
  end_predecessors(*self, now_ms, space);
  return nullptr;
}

// Those that nobody owns now, above the epochs that it had there.
void give_back(const Registration& registration, int self, int64_t now_ms,
               ShardSpace* space) noexcept {
  note_previous(registration, self, space);
  note_previous(registration, no_executor, space);
  if (now_ms < space->withheld_until_ms) {
    return;
  }
  for (int i = 0; i < registration.previous_count; ++i) {
    const int number = registration.previous[i].shard;
    if (number >= 0 && number < space->shard_count && space->shards[number].owner == no_executor) {
      give(self, &space->shards[number], space);
    }
  }
}

}  // namespace

const Reason* register_executor(const Registration& registration, int64_t now_ms, ShardSpace* space,
                                int* self) noexcept {
  *self = find_executor(*space, registration.id);
  const Reason* refused = *self == no_executor
                              ? add(registration, now_ms, space, self)
                              : refresh(registration, now_ms, space, &space->executors[*self]);
  if (refused != nullptr) {
    return refused;
  }
  sweep(now_ms, space);
  hand_over(now_ms, space);
  give_back(registration, *self, now_ms, space);
  give_out(now_ms, space);
  announce_recalls(*self, now_ms, space);
  return nullptr;
}

}  // namespace fence
