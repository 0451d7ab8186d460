// executor_renew: moves the clock of one lease. Nothing else of the space is read or changed,
// unless something is due there, or the executor reports what is not known yet.
#include "core/base/argument.h"
#include "core/base/failpoint.h"
#include "core/shard/executor_calls.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/shard/executor_call.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

// (space, executor[, claimed[, fenced]])
struct RenewCall {
  ExecutorCall executor;
  HeldList claimed;
  ConflictList fenced;

  Report report() const noexcept {
    return {claimed.items, claimed.count, fenced.items, fenced.count};
  }
};

bool read_renew(Connection* connection, int count, sqlite3_value** values, Arena* arena,
                RenewCall* call, Failure* failure) noexcept {
  return read_executor_call(values, &call->executor, failure) &&
         (count < 3 || read_report(connection, values[2], lists::claimed, take_held, arena,
                                   &call->claimed, failure)) &&
         (count < 4 || read_report(connection, values[3], lists::fenced, take_conflict, arena,
                                   &call->fenced, failure));
}

// What a renewal looks at: the lease, and the shards that are its own.
struct Lease {
  SealKey seal_key;
  StoredSpace space;
  Executor executor;
  bool known = false;
  OwnedShards holding;
  bool same_boot = false;
  int64_t now_ms = 0;
};

bool read_lease(Connection* connection, const ExecutorCall& call, Arena* arena, Lease* lease,
                Failure* failure) noexcept {
  Control control;
  BootId here;
  OwnShards own;
  if (!look_at_control(connection, &control, failure) ||
      !read_boot_id(connection, &here, failure) ||
      !read_space(connection, control.seal_key, call.space, &lease->space, failure) ||
      !check_generation(connection, control.generation, failure) ||
      !find_executor(connection, control.seal_key, call.space, call.id, arena, &lease->executor,
                     &lease->known, failure) ||
      !read_own_shards(connection, control.seal_key, lease->space, call.id, arena, &own, failure)) {
    return false;
  }
  lease->holding = {lease->space.incarnation, lease->space.revision,
                    arena->make<OwnedShard>(static_cast<size_t>(own.count) + 1), own.count};
  if (lease->holding.shards == nullptr) {
    failure->out_of_memory();
    return false;
  }
  for (int i = 0; i < own.count; ++i) {
    const StoredShard& row = own.shards[i];
    lease->holding.shards[i] = {static_cast<int>(row.shard), row.epoch, row.seen,
                                !is_nobody(row.next), row.since_ms};
  }
  lease->seal_key = control.seal_key;
  lease->same_boot = lease->space.boot == here;
  lease->now_ms = boot_ms();
  return true;
}

// Must more than the lease be written, or may it be?
bool needs_space(const RenewCall& call, const Lease& lease) noexcept {
  return !lease.same_boot || has_news(call.report(), lease.holding) ||
         has_new_recall(lease.holding, lease.now_ms);
}
bool is_due(const Lease& lease) noexcept { return lease.space.due_ms <= lease.now_ms; }

bool refuse(const Reason& reason, Failure* failure) noexcept {
  failure->refuse(reason);
  return false;
}

bool renew_alone(Connection* connection, const Lease& lease, LeaseAnswer* answer,
                 Failure* failure) noexcept {
  const Reason* reason = judge_lease(lease.executor, lease.known, lease.now_ms);
  if (reason != nullptr) {
    return refuse(*reason, failure);
  }
  Executor renewed = lease.executor;
  renewed.deadline_ms = renewed_deadline(renewed, lease.space.lease_ms, lease.now_ms);
  answer->remaining_ms = remaining_ms(renewed, lease.now_ms);
  answer->holding = lease.holding;
  return update_executor(connection, lease.seal_key, lease.space.name, renewed, failure);
}

// The same in the whole space, with what was reported and what is due.
bool renew_in_space(Connection* connection, const RenewCall& call, const SealKey& seal_key,
                    Arena* arena, LeaseAnswer* answer, Failure* failure) noexcept {
  LoadedSpace loaded;
  if (!load_space(connection, seal_key, call.executor.space, arena, &loaded, failure)) {
    return false;
  }
  int self = no_executor;
  if (const Reason* reason =
          renew_executor(call.executor.id, call.report(), loaded.now_ms, &loaded.space, &self)) {
    return refuse(*reason, failure);
  }
  return take_answer(loaded, self, arena, answer, failure) &&
         store_space(connection, &loaded, failure);
}

// A plain renewal is not flushed: a lease that a power cut shortens ends with its machine. Epochs
// and owners are, so what changes them runs as the other calls do.
bool run_renew(Connection* connection, const RenewCall& call, Arena* arena, LeaseAnswer* answer,
               Failure* failure) noexcept {
  if (!check_alone(connection, failure)) {
    return false;
  }
  bool whole = false;
  {
    Lease lease;
    Failure unread;  // what is wrong is said under the lock
    whole = read_lease(connection, call.executor, arena, &lease, &unread) &&
            (needs_space(call, lease) || is_due(lease));
  }
  for (;;) {
    bool found_need = false;
    const auto write = [&](WriteProgress*, Failure* refused) {
      Lease lease;
      if (!read_lease(connection, call.executor, arena, &lease, refused)) {
        return false;
      }
      found_need = !whole && needs_space(call, lease);
      if (found_need) {
        return false;
      }
      const bool done =
          whole ? renew_in_space(connection, call, lease.seal_key, arena, answer, refused)
                : renew_alone(connection, lease, answer, refused);
      FENCE_FAILPOINT("renew.before_commit");
      return done;
    };
    const auto judge = [](Failure*) { return true; };
    const bool done = whole ? run_alone(connection, write, failure)
                            : run_write(connection, judge, write, failure);
    if (done || !found_need) {
      return done;
    }
    whole = true;
  }
}

}  // namespace

void executor_renew(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  RenewCall call;
  LeaseAnswer answer;
  Failure failure;
  const CallScope scope(connection, &failure);
  if (!scope.entered() || !read_renew(connection, count, values, &arena, &call, &failure) ||
      !run_renew(connection, call, &arena, &answer, &failure)) {
    failure.raise(context);
    return;
  }
  JsonResult json(context);
  put_lease(call.executor.spelled, answer.remaining_ms, answer.holding, &json);
  json.finish();
}

}  // namespace fence
