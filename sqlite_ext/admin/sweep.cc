// fence_sweep. Each call is one write transaction, so no other transaction is using a key.
#include "core/lease/sweep.h"

#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/delegation/waiter_store.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/lease/lease_state.h"
#include "sqlite_ext/state/content.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

// One page of a namespace's keys.
class SweptPage {
 public:
  SweptPage(Call& call, std::string_view ns, const Sweep& sweep)
      : call_(call), name_{ns, {}}, key_(call.make<char>(longest_key)), sweep_(sweep) {}

  // Examines the keys behind `after`, under the write lock.
  void run(std::string_view after) {
    sweep_.now_ms = now_ms();
    sweep_.unix_us = sweep_.now_ms * 1000;
    state_ = read_namespace(call_, name_.ns);
    check_generation(call_, state_.generation);
    call_.check(judge_sweep_rule(state_.rule));
    sweep_.lease_clock = read_lease_clock(call_);
    if (after.empty()) {
      remove_expired_waiters(call_, state_.seal_key, name_.ns);
    }
    sweep_keys(after);
  }

  // Its key is the last one examined. That is empty at the end of the namespace.
  const LogName& name() const { return name_; }
  int64_t removed() const { return removed_; }

 private:
  // Deleting a row that the statement has passed does not disturb it.
  void sweep_keys(std::string_view after) {
    OneOffQuery keys(call_,
                     "SELECT key FROM main.fence_handover_v1"
                     " WHERE namespace = %.*Q AND key > +?1 ORDER BY key",
                     name_.ns, {after});
    for (int examined = 0; examined < most_swept && call_.ok(); ++examined) {
      name_.key = {};
      if (!keys.next()) {
        return;
      }
      if (check_key(keys.text(0)) != NameFault::none) {
        return call_.refuse(reasons::corrupt_record);
      }
      name_.key = copy_bytes(keys.text(0), key_.data());
      sweep_key();
    }
  }

  void sweep_key() {
    const Handover handover = read_handover(call_, name_).value;
    if (!sweep_.is_old(handover)) {
      return;
    }
    LogState log = read_log(call_, {name_, {}}, nullptr);
    const Maybe<KeyLease> lease = read_key_lease(call_, name_, log);
    if (lease.known && sweep_.lease_clock.run == 0) {
      begin_run(log);
    }
    const SweptKey key{log.ownership(), handover, lease.value, log.record.deleted_at.value,
                       log.end.last_ever()};
    if (call_.ok() && sweep_.is_due(key) && !has_data_value(call_, name_, sweep_)) {
      remove_key(log);
    }
  }

  // After a reboot or in a copy, leases age only once some call has recorded the new run.
  void begin_run(const LogState& log) {
    LeaseState leases;
    leases.read(call_, name_, log);
    leases.begin_run(call_);
    sweep_.lease_clock = read_lease_clock(call_);
  }

  void remove_key(LogState& log) {
    if (raises_floor(state_.rule, log.record.epoch)) {
      state_.rule.floor = log.record.epoch;
      store_namespace(call_, name_.ns, state_);
    }
    if (log.lives()) {
      end_life(call_, name_, {}, log);
    }
    forget_key(call_, name_);
    ++removed_;
  }

  Call& call_;
  LogName name_;
  std::span<char> key_;  // It is in the call's memory, because a refusal outlives the page.
  Sweep sweep_;
  NamespaceState state_;
  int64_t removed_ = 0;
};

}  // namespace

// (namespace, older_than_ms, after[, jobs])
FENCE_FUNCTION(fence_sweep) {
  const std::string_view ns = call.ns();
  Sweep sweep;
  sweep.older_than_ms = call.number(1, reasons::bad_sweep_age);
  const std::string_view after = call.name_prefix(2, reasons::bad_sweep_after);
  sweep.jobs = call.is_given(3) && call.bounded(3, 0, 1, reasons::bad_jobs) == 1;
  SweptPage page(call, ns, sweep);
  run_alone(call, [&] { page.run(after); });
  if (!call.ok()) {
    return call.rename_refusal(page.name());
  }
  JsonResult json(call.context());
  put_swept(page.removed(), page.name().key, &json);
  json.finish();
}

}  // namespace fence
