// fence_sweep. Each call is one write transaction, so no other transaction is using a key.
#include "core/lease/sweep.h"

#include "core/base/argument.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/delegation/waiter_store.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/own_rows.h"
#include "sqlite_ext/lease/lease_state.h"
#include "sqlite_ext/state/content.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

class SweepCall {
 public:
  explicit SweepCall(Connection* connection) noexcept : connection_(connection) {}

  bool read_arguments(int count, sqlite3_value** values, Failure* failure) noexcept {
    int64_t jobs = 0;
    const bool read =
        read_name(values[0], reasons::bad_namespace, &name_.ns, failure) &&
        read_number(values[1], reasons::bad_sweep_age, &sweep_.older_than_ms, failure) &&
        (sqlite3_value_type(values[2]) == SQLITE_NULL ||
         read_name_prefix(values[2], reasons::bad_sweep_after, &after_, failure)) &&
        (count < 4 || read_number(values[3], reasons::bad_jobs, &jobs, failure));
    sweep_.jobs = jobs == 1;
    return read && passes(jobs > 1 ? &reasons::bad_jobs : nullptr, failure);
  }

  // Under the write lock.
  bool run(Failure* failure) noexcept {
    sweep_.now_ms = now_ms();
    sweep_.unix_us = sweep_.now_ms * 1000;
    return read_namespace(connection_, name_.ns, &state_, failure) &&
           check_generation(connection_, state_.generation, failure) &&
           passes(judge_sweep_rule(state_.rule), failure) &&
           read_lease_clock(connection_, &sweep_.lease_clock, failure) &&
           (!after_.empty() ||
            remove_expired_waiters(connection_, state_.seal_key, name_.ns, failure)) &&
           sweep_page(failure);
  }

  // Its key is the last one examined, and empty at the end of the namespace.
  const LogName& name() const noexcept { return name_; }
  int64_t removed() const noexcept { return removed_; }

 private:
  // Deleting a row that the statement has passed does not disturb it.
  bool sweep_page(Failure* failure) noexcept {
    OwnRows rows(connection_);
    if (!rows.start("SELECT key FROM main.fence_handover_v1"
                    " WHERE namespace = %.*Q AND key > +?1 ORDER BY key",
                    name_.ns, failure) ||
        !rows.bind(after_, failure)) {
      return false;
    }
    for (int examined = 0; examined < most_swept; ++examined) {
      name_.key = {};
      if (!rows.step(failure)) {
        return !failure->failed();
      }
      if (check_key(rows.text(0)) != NameFault::none) {
        return passes(&reasons::corrupt_record, failure);
      }
      name_.key = copy_bytes(rows.text(0), key_);
      if (!sweep_key(failure)) {
        return false;
      }
    }
    return true;
  }

  bool sweep_key(Failure* failure) noexcept {
    Maybe<Handover> handover;
    if (!read_handover(connection_, name_, &handover, failure)) {
      return false;
    }
    if (!sweep_.is_old(handover.value)) {
      return true;
    }
    LogState log;
    Maybe<KeyLease> lease;
    if (!read_log(connection_, {name_, {}}, nullptr, &log, failure) ||
        !read_key_lease(connection_, name_, log, &lease, failure) ||
        (lease.known && !begin_run(log, failure))) {
      return false;
    }
    if (!sweep_.is_due({log.ownership(), handover.value, lease.value, log.record.deleted_at.value,
                        log.end.last_ever()})) {
      return true;
    }
    bool has_data = false;
    return find_data_value(connection_, name_, sweep_, &has_data, failure) &&
           (has_data || remove_key(&log, failure));
  }

  // After a reboot or in a copy, leases age only once some call has recorded the new run.
  bool begin_run(const LogState& log, Failure* failure) noexcept {
    LeaseState leases;
    return sweep_.lease_clock.run != 0 ||
           (leases.read(connection_, name_, log, failure) &&
            leases.begin_run(connection_, failure) &&
            read_lease_clock(connection_, &sweep_.lease_clock, failure));
  }

  bool remove_key(LogState* log, Failure* failure) noexcept {
    if (raises_floor(state_.rule, log->record.epoch)) {
      state_.rule.floor = log->record.epoch;
      if (!store_namespace(connection_, name_.ns, &state_, failure)) {
        return false;
      }
    }
    ++removed_;
    int64_t entries = 0;
    return (!log->lives() || end_life(connection_, name_, {}, log, &entries, failure)) &&
           forget_key(connection_, name_, failure);
  }

  Connection* connection_;
  LogName name_;
  char key_[longest_key] = {};
  std::string_view after_;
  Sweep sweep_;
  NamespaceState state_;
  int64_t removed_ = 0;
};

}  // namespace

// (namespace, older_than_ms, after [, jobs])
void fence_sweep(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  SweepCall call(connection);
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress*, Failure* refused) { return call.run(refused); };
  if (!scope.entered() || !call.read_arguments(count, values, &failure) ||
      !run_alone(connection, write, &failure)) {
    failure.name_key(call.name().ns, call.name().key);
    failure.raise(context);
    return;
  }
  JsonResult json(context);
  put_swept(call.removed(), call.name().key, &json);
  json.finish();
}

}  // namespace fence
