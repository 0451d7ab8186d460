#include "sqlite_ext/txn/owner_write.h"

#include "core/base/layer.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/txn/feature_hooks.h"

namespace fence {

namespace {

// A table that has lost its triggers would accept any key's rows, and the caller would never know.
void check_tables(Call& call, const OwnerCall& caller) {
  if (!call.ok() || !layer(Layer::implied_check)) {
    return;
  }
  check_protected_tables(call, caller.name.ns);
  call.rename_refusal(caller.name);
  if (call.failure().dooms()) {
    doom(call.connection(), call.failure().refusal());  // A claim's other refusals doom nothing.
  }
}

void check_owner(Call& call, const OwnerCall& caller, const LogState& log) {
  if (const Reason* reason = judge_owner(log.ownership(), caller.claimant)) {
    call.refuse(ownership_refusal(reason, log.ownership(), caller.claimant));
  }
}

// Returns the log as the last write left it, if that is known. A call that the mode does not take
// reads it again, so that read_log refuses it.
LogState recall_log(Call& call, const OwnerCall& caller) {
  const LogState* known =
      call.ok() ? call.transaction().logs.find(call.connection(), caller.name) : nullptr;
  if (known == nullptr || judge_mode_of(caller, judge_mode, known->rule.mode) != nullptr) {
    return read_log(call, caller, judge_mode);
  }
  check_generation(call, known->generation);
  return *known;
}

}  // namespace

LogState read_owned_log(Call& call, const OwnerCall& caller, ModeRule rule) {
  LogState log = read_log(call, caller, rule);
  check_owner(call, caller, log);
  return log;
}

void check_epoch_used(Call& call, const OwnerCall& caller) {
  const Transaction& transaction = call.transaction();
  const LogName& name = caller.name;
  const int64_t* earlier =
      caller.epoch_given() ? transaction.keys.find(name.ns, name.key) : nullptr;
  const Reason* reason =
      earlier == nullptr ? nullptr : judge_same_epoch(*earlier, caller.claimant.epoch);
  // Under a claim of this transaction the record decides, as it does in autocommit.
  if (reason != nullptr && transaction.claims.find(name.ns, name.key) == nullptr) {
    Refusal refusal;
    refusal.reason = reason;
    refusal.asserted_epoch = caller.claimant.epoch;
    refusal.stored_epoch = *earlier;
    call.refuse(refusal);
  }
}

void remember_epoch(Call& call, const OwnerCall& caller) {
  Transaction& transaction = call.transaction();
  if (transaction.enlisted() && caller.epoch_given() &&
      transaction.keys.find(caller.name.ns, caller.name.key) == nullptr) {
    check_tables(call, caller);
    remember(call, transaction.keys, caller.name, caller.claimant.epoch);
  }
}

void remember_claim(Call& call, const OwnerCall& caller) {
  Transaction& transaction = call.transaction();
  const LogName& name = caller.name;
  if (!transaction.enlisted()) {
    return;
  }
  if (caller.epoch_given()) {
    check_tables(call, caller);
  }
  remember(call, transaction.claims, name, static_cast<int64_t>(transaction.claims.size() + 1));
  if (call.ok() && caller.epoch_given()) {
    const int level = layer(Layer::claim_restores) ? transaction.level : 0;
    call.require_memory(transaction.keys.push(name.ns, name.key, caller.claimant.epoch, level));
  }
}

void bring_to_life(Call& call, const OwnerCall& caller, LogState& log) {
  if (!log.lives()) {
    begin_life(log);
    call.note_write();
    store_record(call, caller.name, log);
  }
}

WriteOutcome run_owner_write(Call& call, const OwnerCall& caller, OwnerJudge judge,
                             OwnerWrite write) {
  const About about(call, caller.name);
  const auto decide = [&](Call& asked) {
    check_epoch_used(asked, caller);
    return judge(asked);
  };
  return run_write(
      call, [&](Call& asked) { decide(asked); },
      [&] {
        LogState log = decide(call);
        remember_epoch(call, caller);
        return call.ok() ? write(log) : WriteOutcome::done;
      });
}

WriteOutcome run_owner_write(Call& call, const OwnerCall& caller, OwnerWrite write) {
  const auto judge = [&](Call& asked) { return read_owned_log(asked, caller); };
  return run_owner_write(call, caller, judge, write);
}

void run_known_write(Call& call, const OwnerCall& caller,
                     FunctionRef<void(Call&, const LogState&)> check, OwnerWrite write) {
  KnownLogs& known = call.transaction().logs;
  const auto judge = [&](Call& asked) {
    LogState log = recall_log(asked, caller);
    check(asked, log);
    return log;
  };
  run_owner_write(call, caller, judge, [&](LogState& log) {
    write(log);
    if (call.ok()) {
      known.keep(call.connection(), caller.name, log);
    }
  });
  if (!call.ok() && layer(Layer::logs_undone)) {
    known.clear();
  }
}

void run_known_write(Call& call, const OwnerCall& caller, OwnerWrite write) {
  const auto check = [&](Call& asked, const LogState& log) { check_owner(asked, caller, log); };
  run_known_write(call, caller, check, write);
}

}  // namespace fence
