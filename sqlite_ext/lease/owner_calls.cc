// What an owner does with its lease: fence_renew, fence_renew_many, fence_release and
// fence_resign.
#include "core/lease/history.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/json_argument.h"
#include "sqlite_ext/lease/takeover.h"
#include "sqlite_ext/txn/function.h"

namespace fence {

namespace {

// Extends the lease of the key's owner, unless that needs a flush which the transaction cannot
// give.
WriteOutcome extend(Call& call, const LogName& name, const LogState& log, LeaseState& state,
                    int64_t lease_ms, bool can_flush) {
  if (!call.ok()) {
    return WriteOutcome::done;
  }
  if (!state.run_recorded() || (lease_ms > 0 && state.must_flush(log, lease_ms))) {
    if (!can_flush) {
      return WriteOutcome::needs_flush;
    }
    flush_at_commit(call);
  }
  if (!state.run_recorded() || lease_ms > state.remaining_ms(log)) {
    call.note_write();
  }
  state.begin_run(call);
  state.extend(call, name, log, lease_ms);
  return WriteOutcome::done;
}

// Returns how long the lease lasts now.
int64_t renew(Call& call, const OwnerCall& caller, int64_t lease_ms) {
  int64_t remaining_ms = 0;
  const auto judge = [&](Call& asked) { return read_owned_log(asked, caller, judge_owner_mode); };
  flush_if_needed(call, [&](bool can_flush) {
    return run_owner_write(call, caller, judge, [&](LogState& log) {
      LeaseState state;
      state.read(call, caller.name, log);
      const WriteOutcome outcome = extend(call, caller.name, log, state, lease_ms, can_flush);
      remaining_ms = state.remaining_ms(log);
      return outcome;
    });
  });
  return remaining_ms;
}

struct Renewal {
  ListedOwner owner;
  Code refused = Code::none;
};

// A refusal is noted for its key, and only an error of SQLite fails the call.
WriteOutcome renew_listed(Call& call, std::span<Renewal> renewals, int64_t lease_ms,
                          bool can_flush) {
  check_installed(call);  // Otherwise the file's refusal would be reported as each key's own.
  LeaseState state;
  for (size_t i = 0; i < renewals.size() && call.ok(); ++i) {
    const ListedOwner& owner = renewals[i].owner;
    const OwnerCall caller = {{owner.ns, owner.key}, {owner.epoch, owner.writer}};
    Attempt read(call);
    const LogState log = read_owned_log(read, caller, judge_owner_mode);
    state.read(read, caller.name, log);
    renewals[i].refused = read.failure().code();
    if (renewals[i].refused != Code::none) {
      continue;
    }
    call.adopt(read);
    if (extend(call, caller.name, log, state, lease_ms, can_flush) == WriteOutcome::needs_flush) {
      return WriteOutcome::needs_flush;
    }
  }
  return WriteOutcome::done;
}

// In the application's transaction the record keeps its owner until COMMIT, because the triggers
// compare each later write with it.
void release_owned(Call& call, const OwnerCall& caller) {
  if (call.transaction().enlisted()) {
    remember_epoch(call, caller);
    remember(call, call.transaction().releases, caller.name, caller.claimant.epoch);
  } else {
    release_key(call, caller.name, caller.claimant.epoch, Ending::release);
  }
}

// For a caller that is not the owner. Its transaction may rely on the release to assert its writes.
void check_late_release(Call& call, const OwnerCall& caller, const LogState& log) {
  const DeleteVerdict verdict = judge_delete(log.ownership(), log.lives(), caller.claimant);
  const bool deleted_by_caller = verdict.action == DeleteAction::nothing;
  if (call.connection()->writes.any() && !call.transaction().has_asserted() && !deleted_by_caller &&
      layer(Layer::release_asserts)) {
    call.refuse(ownership_refusal(verdict.refusal, log.ownership(), caller.claimant));
    doom(call.connection(), call.failure().refusal());
  }
}

// Returns whether the caller was the owner.
bool release_locked(Call& call, const OwnerCall& caller) {
  const LogState log = read_log(call, caller, judge_owner_mode);
  if (!call.ok()) {
    return false;
  }
  const bool owns = judge_owner(log.ownership(), caller.claimant) == nullptr;
  if (owns) {
    release_owned(call, caller);
  } else {
    check_late_release(call, caller, log);
  }
  return owns;
}

}  // namespace

// Only a release is flushed. A place that a crash brings back is passed like any silent one.
bool resign(Call& call, const LogName& name, const WriterHash& writer) {
  Takeover key(name);
  bool owns = false;
  const auto write = [&](bool can_flush) {
    key.read(call, {0, writer}, judge_owner_mode);
    const Claimant claimant = {key.log.record.epoch, writer};
    // A key that only unfenced writes have made has no epoch, which any writer would match.
    owns = call.ok() && claimant.epoch != unfenced_epoch &&
           may_release_key(key.log.ownership(), claimant);
    if (owns && !can_flush) {
      return WriteOutcome::needs_flush;
    }
    if (owns) {
      flush_at_commit(call);
    }
    if (key.has_place()) {
      call.note_write();
      key.leave_line(call);
    }
    if (owns) {
      release_owned(call, {name, claimant});
    }
    return WriteOutcome::done;
  };
  flush_if_needed(call, [&](bool can_flush) {
    return run_write(
        call, [&] { return write(can_flush); }, OnRefusal::go_on);
  });
  return owns || key.has_place();
}

// (namespace, key, epoch, writer[, lease_ms])
FENCE_FUNCTION(fence_renew) {
  const OwnerCall caller = read_owner(call);
  const int64_t lease_ms = read_lease_ms(call, 4);
  check_epoch_given(call, caller);
  const int64_t remaining_ms = renew(call, caller, lease_ms);
  if (call.ok()) {
    JsonResult json(call.context());
    put_lease_renewed(remaining_ms, &json);
    json.finish();
  }
}

// (owners[, lease_ms]): those that were not renewed.
FENCE_FUNCTION(fence_renew_many) {
  const auto take = [](const JsonElement& element, Renewal* renewal) {
    return take_owner(element, &renewal->owner);
  };
  const std::span renewals = read_list<Renewal>(call, 0, lists::owners, take);
  const int64_t lease_ms = read_lease_ms(call, 1);
  flush_if_needed(call, [&](bool can_flush) {
    const auto write = [&] { return renew_listed(call, renewals, lease_ms, can_flush); };
    return run_write(call, write, OnRefusal::go_on);
  });
  if (!call.ok()) {
    return;
  }
  JsonResult json(call.context());
  json.put("[");
  for (int i = 0; i < std::ssize(renewals); ++i) {
    if (renewals[i].refused != Code::none) {
      put_not_renewed(i, rule_of(renewals[i].refused).sqlstate, &json);
    }
  }
  json.put("]");
  json.finish();
}

// (namespace, key, epoch, writer): whether the caller was the owner.
FENCE_FUNCTION(fence_release) {
  const OwnerCall caller = call.owner_call();
  check_epoch_given(call, caller);
  bool owned = false;
  const auto write = [&] { owned = release_locked(call, caller); };
  run_durably(
      call, [](Call&) {}, write, OnRefusal::go_on);
  call.result(owned);
}

// (namespace, key, writer): whether the writer had the key or a place in its line.
FENCE_FUNCTION(fence_resign) {
  const LogName name = call.record_name();
  const WriterHash writer = call.writer(2);
  call.result(resign(call, name, writer));
}

}  // namespace fence
