// The calls of a space's executors, and shard_rebalance and shard_depose. All but a plain renewal
// load and store the whole space.
#include "core/shard/executor_calls.h"

#include <algorithm>

#include "core/base/failpoint.h"
#include "core/shard/shard_report.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/json_argument.h"
#include "sqlite_ext/shard/shard_store.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

// The first two arguments: (space, executor).
struct ExecutorCall {
  std::string_view space;
  WriterHash id{};
  UuidText spelled{};
};

ExecutorCall read_executor_call(SqlCall& call) {
  ExecutorCall caller;
  caller.space = call.name(0, reasons::bad_space);
  call.require(call.type(1) == SQLITE_TEXT, reasons::bad_executor);
  const std::string_view text = call.payload(1, reasons::bad_executor);
  call.require(parse_writer(text, &caller.id) && spell_uuid(text, &caller.spelled),
               reasons::bad_executor);
  return caller;
}

// As read_list, but NULL or a missing argument is an empty array.
template <typename Item, typename Take>
std::span<Item> read_report(SqlCall& call, int argument, const ListRule& rule, Take take) {
  return call.is_null(argument) ? std::span<Item>() : read_list<Item>(call, argument, rule, take);
}

// What an executor is told about its lease.
struct LeaseAnswer {
  int64_t remaining_ms = 0;
  OwnedShards holding;
};

// Returns the answer for the executor whose index is `self`. Its shards are in the call's memory.
LeaseAnswer take_answer(Call& call, const LoadedSpace& loaded, int self) {
  const ShardSpace& space = loaded.space;
  const std::span<OwnedShard> owned = call.make<OwnedShard>(space.shard_count);
  if (!call.ok()) {
    return {};
  }
  int count = 0;
  for (int i = 0; i < space.shard_count; ++i) {
    if (const Shard& shard = space.shards[i]; shard.owner == self) {
      owned[count++] = {i, shard.epoch, shard.seen, shard.next != no_executor};
    }
  }
  return {remaining_ms(space.executors[self], loaded.now_ms),
          {space.incarnation, space.revision, owned.data(), count}};
}

void answer_lease(SqlCall& call, const ExecutorCall& caller, const LeaseAnswer& answer) {
  if (call.ok()) {
    JsonResult json(call.context());
    put_lease(caller.spelled, answer.remaining_ms, answer.holding, &json);
    json.finish();
  }
}

// Loads the space in a transaction of its own, and stores what `change` has changed. That is not
// called after a failure.
void change_space(Call& call, std::string_view name, FunctionRef<void(LoadedSpace&)> change) {
  run_alone(call, [&] {
    const Control control = look_at_control(call);
    LoadedSpace loaded = load_space(call, control.seal_key, name);
    check_generation(call, control.generation);
    if (call.ok()) {
      change(loaded);
    }
    store_space(call, loaded);
    FENCE_FAILPOINT("shards.before_commit");
  });
}

}  // namespace

// (space, executor, writer, address[, previous])
FENCE_FUNCTION(executor_register) {
  const ExecutorCall caller = read_executor_call(call);
  const WriterHash writer = call.writer(2);
  const std::string_view address = call.name(3, reasons::bad_address);
  const std::span previous = read_report<HeldShard>(call, 4, lists::previous, take_held);
  const Registration wanted = {caller.id, writer, address, previous.data(),
                               static_cast<int>(previous.size())};
  LeaseAnswer answer;
  change_space(call, caller.space, [&](LoadedSpace& loaded) {
    int self = no_executor;
    call.check(register_executor(wanted, loaded.now_ms, &loaded.space, &self));
    answer = take_answer(call, loaded, self);
  });
  answer_lease(call, caller, answer);
}

// (space, executor, shards): how many of its own shards it has given up.
FENCE_FUNCTION(shard_release) {
  const ExecutorCall caller = read_executor_call(call);
  const std::span shards = read_list<int>(call, 2, lists::shards, take_shard_number);
  int released = 0;
  change_space(call, caller.space, [&](LoadedSpace& loaded) {
    call.check(release_listed_shards(caller.id, shards.data(), static_cast<int>(shards.size()),
                                     loaded.now_ms, &loaded.space, &released));
  });
  call.result(released);
}

// (space, executor): whether it held a lease. A missing space must not fail a shutdown.
FENCE_FUNCTION(executor_deregister) {
  const ExecutorCall caller = read_executor_call(call);
  bool held = false;
  Attempt attempt(call);
  change_space(attempt, caller.space, [&](LoadedSpace& loaded) {
    held = end_executor_lease(caller.id, loaded.now_ms, &loaded.space);
  });
  if (attempt.failure().refusal().reason != &reasons::no_shard_space) {
    call.adopt(attempt);
  }
  call.result(held);
}

// (space): how many shards are on their way to another executor.
FENCE_FUNCTION(shard_rebalance) {
  int pending = 0;
  change_space(call, call.name(0, reasons::bad_space),
               [&](LoadedSpace& loaded) { pending = rebalance(loaded.now_ms, &loaded.space); });
  call.result(pending);
}

// (space, shard): whether it had an owner.
FENCE_FUNCTION(shard_depose) {
  const std::string_view space = call.name(0, reasons::bad_space);
  const int64_t shard = call.number(1, reasons::bad_shard_number);
  bool was_owned = false;
  change_space(call, space, [&](LoadedSpace& loaded) {
    call.require(shard < loaded.space.shard_count, reasons::bad_shard, loaded.space.shard_count);
    was_owned = call.ok() && depose_shard(static_cast<int>(shard), loaded.now_ms, &loaded.space);
  });
  call.result(was_owned);
}

namespace {

// What a plain renewal reads: the lease, and the executor's own shards.
struct Lease {
  SealKey seal_key;
  StoredSpace space;
  std::optional<Executor> executor;
  OwnedShards holding;
  bool same_boot = false;
  int64_t now_ms = 0;

  // Whether more than the lease must be written.
  bool needs_space(const Report& report) const {
    return !same_boot || has_news(report, holding) || has_new_recall(holding, now_ms);
  }
  // Whether more than the lease may be written.
  bool is_due() const { return space.due_ms <= now_ms; }
};

OwnedShards read_own_shards(Call& call, const SealKey& seal_key, const StoredSpace& space,
                            const WriterHash& owner) {
  std::span<OwnedShard> owned = call.make<OwnedShard>(16);
  int count = 0;
  for (Query row(call, Sql::own_shards, {space.name, owner}); row.next();) {
    if (count == std::ssize(owned)) {
      const std::span<OwnedShard> full = std::exchange(owned, call.make<OwnedShard>(2 * count));
      std::copy_n(full.data(), call.ok() ? count : 0, owned.data());
    }
    StoredShard stored;
    call.require(take_shard(row, seal_key, space.name, stored) && stored.owner == owner,
                 reasons::corrupt_shards);
    if (!call.ok()) {
      return {};
    }
    owned[count++] = {static_cast<int>(stored.shard), stored.epoch, stored.seen,
                      !is_nobody(stored.next), stored.since_ms};
  }
  return {space.incarnation, space.revision, owned.data(), count};
}

Lease read_lease(Call& call, const ExecutorCall& caller) {
  const Control control = look_at_control(call);
  const BootId here = read_boot_id(call);
  Lease lease;
  lease.seal_key = control.seal_key;
  lease.space = read_space(call, control.seal_key, caller.space);
  check_generation(call, control.generation);
  lease.executor = find_executor(call, control.seal_key, caller.space, caller.id);
  lease.holding = read_own_shards(call, control.seal_key, lease.space, caller.id);
  lease.same_boot = lease.space.boot == here;
  lease.now_ms = boot_ms();
  return lease;
}

LeaseAnswer renew_alone(Call& call, const Lease& lease) {
  Executor executor = lease.executor.value_or(Executor());
  call.check(judge_lease(executor, lease.executor.has_value(), lease.now_ms));
  executor.deadline_ms = renewed_deadline(executor, lease.space.lease_ms, lease.now_ms);
  write_executor(call, Sql::update_executor, lease.seal_key, lease.space.name, executor);
  return {remaining_ms(executor, lease.now_ms), lease.holding};
}

// The same in the whole space, with what was reported and what is due.
LeaseAnswer renew_in_space(Call& call, const ExecutorCall& caller, const Report& report,
                           const SealKey& seal_key) {
  LoadedSpace loaded = load_space(call, seal_key, caller.space);
  int self = no_executor;
  if (call.ok()) {
    call.check(renew_executor(caller.id, report, loaded.now_ms, &loaded.space, &self));
  }
  const LeaseAnswer answer = take_answer(call, loaded, self);
  store_space(call, loaded);
  return answer;
}

// Reads without the lock. If that fails, the read under the lock says what is wrong.
bool expects_whole_space(Call& call, const ExecutorCall& caller, const Report& report) {
  Attempt attempt(call);
  const Lease lease = read_lease(attempt, caller);
  return attempt.ok() && (lease.needs_space(report) || lease.is_due());
}

// A plain renewal is not flushed, because a lease that a power cut shortens ends with its machine.
// Epochs and owners are flushed, so a renewal that may change them runs as the other calls do.
LeaseAnswer renew(Call& call, const ExecutorCall& caller, const Report& report) {
  check_alone(call);
  LeaseAnswer answer;
  const auto write = [&](bool is_whole) {
    const Lease lease = read_lease(call, caller);
    if (!call.ok()) {
      return WriteOutcome::done;
    }
    if (!is_whole && lease.needs_space(report)) {
      return WriteOutcome::needs_flush;
    }
    answer =
        is_whole ? renew_in_space(call, caller, report, lease.seal_key) : renew_alone(call, lease);
    FENCE_FAILPOINT("renew.before_commit");
    return WriteOutcome::done;
  };
  if (expects_whole_space(call, caller, report) ||
      run_write(call, [&] { return write(false); }) == WriteOutcome::needs_flush) {
    run_alone(call, [&] { return write(true); });
  }
  return answer;
}

}  // namespace

// (space, executor[, claimed[, fenced]]) moves the deadline of one lease. It reads and changes the
// rest of the space only if something is due there, or if the executor reports something new.
FENCE_FUNCTION(executor_renew) {
  const ExecutorCall caller = read_executor_call(call);
  const std::span claimed = read_report<HeldShard>(call, 2, lists::claimed, take_held);
  const std::span fenced = read_report<Conflict>(call, 3, lists::fenced, take_conflict);
  const Report report = {claimed.data(), static_cast<int>(claimed.size()), fenced.data(),
                         static_cast<int>(fenced.size())};
  answer_lease(call, caller, renew(call, caller, report));
}

}  // namespace fence
