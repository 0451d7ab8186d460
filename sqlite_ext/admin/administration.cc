// fence_purge forgets deleted and released keys, and ends the waits for record locks of their
// namespace. fence_reset lowers an epoch. fence_anchor raises the file's generation.
#include "core/base/escape.h"
#include "core/base/number.h"
#include "sqlite_ext/delegation/waiter_store.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/shard/shard_binding.h"
#include "sqlite_ext/state/content.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/state/lease_store.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/history.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

// No file is anchored that often.
const Reason generations_used_up = {
    Code::corrupt, "file generation has reached the highest possible value",
    "restore the file from a backup, because its generation was modified outside Fence"};

// Reads a key as a claim does, whatever the mode of its namespace.
LogState read_any_log(Call& call, const LogName& name) {
  return read_log(call, {name, {}}, nullptr);
}

// It runs under the write lock.
class Purge {
 public:
  Purge(Call& call, std::string_view ns, int64_t age_ms)
      : call_(call),
        ns_(ns),
        before_ms_(purge_cutoff(now_ms(), age_ms)),
        refused_key_(call.make<char>(longest_key)) {}

  // Returns the number of keys that it has forgotten.
  int64_t run() {
    NamespaceState state = read_namespace(call_, ns_);
    check_generation(call_, state.generation);
    remove_expired_waiters(call_, state.seal_key, ns_);
    delete_released();
    // Each record is read and checked, because a floor that somebody has lowered must not pass on.
    const int64_t count = for_each_deleted([&](const LogName& name) {
      state.rule.floor = merged_floor(state.rule.floor, read_any_log(call_, name).record.epoch);
    });
    end_waits(call_, state.seal_key, ns_);
    if (count > 0) {
      store_namespace(call_, ns_, state);
      if (state.space.bound()) {
        mint_past_floor(call_, state);
      }
      for_each_deleted([&](const LogName& name) { forget_key(call_, name); });
    }
    return count;
  }

 private:
  using Visit = FunctionRef<void(const LogName&)>;

  // Deletes as many released keys as this call can still purge, because the triggers let only the
  // record of a deleted key go.
  void delete_released() {
    int64_t count = for_each_deleted([](const LogName& /*name*/) {});
    if (count == most_purged) {
      return;
    }
    Query keys(call_, Sql::released_keys, {ns_, before_ms_, -1});
    while (count < most_purged && keys.next()) {
      visit_key(keys, [&](const LogName& name) { count += delete_if_due(name) ? 1 : 0; });
    }
  }

  bool delete_if_due(const LogName& name) {
    LogState log = read_any_log(call_, name);
    const Handover last = read_handover(call_, name).value;
    if (!may_purge_released(log.ownership(), last, before_ms_, log.end.last_ever())) {
      return false;
    }
    log.record.deleted_at = last.at_ms;
    store_record(call_, name, log);
    return true;
  }

  // Visits the keys that were deleted long enough ago, and returns their number.
  int64_t for_each_deleted(Visit visit) {
    int64_t count = 0;
    for (Query keys(call_, Sql::purgeable, {ns_, before_ms_, most_purged}); keys.next(); ++count) {
      visit_key(keys, visit);
    }
    return count;
  }

  // A refusal gets a copy of the key, because it outlives the row.
  void visit_key(const Row& row, Visit visit) {
    std::string_view key;
    if (!read_column(row, 0, key)) {
      return call_.refuse(reasons::corrupt_record);
    }
    visit({ns_, key});
    if (!call_.ok()) {
      const std::string_view kept = beginning_of(key, refused_key_.size());
      call_.rename_refusal({ns_, copy_bytes(kept, refused_key_.data())});
    }
  }

  Call& call_;
  std::string_view ns_;
  int64_t before_ms_;  // Keys that were deleted after this time stay.
  std::span<char> refused_key_;
};

// Returns the epoch that the key had.
int64_t lower_epoch(Call& call, const LogName& name, int64_t epoch) {
  LogState log = read_any_log(call, name);
  if (const Reason* reason = judge_reset(log.ownership(), epoch)) {
    call.refuse(ownership_refusal(reason, log.ownership(), {epoch, {}}));
  }
  record_reset(call, name, log);
  const int64_t before = log.record.epoch;
  set_owner({epoch, nobody.writer}, log);
  log.record.reset_last = log.end.last_ever();
  store_record(call, name, log);
  // The epoch of the handover and of the lease can be claimed again.
  drop_handover(call, name);
  drop_key_lease(call, name);
  return before;
}

void log_reset(const LogName& name, int64_t before, int64_t epoch) {
  char names[message_capacity];
  TextSink sink(names, sizeof names);
  put_escaped(name.ns, &sink);
  sink.put(", key ");
  put_escaped(name.key, &sink);
  sqlite3_log(SQLITE_NOTICE, "fence_reset: epoch %lld lowered to %lld, namespace %s",
              static_cast<long long>(before), static_cast<long long>(epoch), names);
}

int64_t raise_generation(Call& call) {
  Control control = read_control(call);
  if (control.generation == greatest_number) {
    call.refuse(generations_used_up);
    return 0;
  }
  ++control.generation;
  store_control(call, control, true);
  return control.generation;
}

}  // namespace

// (namespace, older_than_ms)
FENCE_FUNCTION(fence_purge) {
  const std::string_view ns = call.ns();
  const int64_t age_ms = call.number(1, reasons::bad_age);
  int64_t count = 0;
  run_alone(call, [&] { count = Purge(call, ns, age_ms).run(); });
  call.result(count);
}

// (namespace, key, epoch)
FENCE_FUNCTION(fence_reset) {
  const LogName name{call.ns(), call.key(1, reasons::bad_key)};
  const About about(call, name);
  const int64_t epoch = call.number(2, reasons::bad_epoch);
  int64_t before = 0;
  run_alone(call, [&] { before = lower_epoch(call, name, epoch); });
  if (call.ok()) {
    log_reset(name, before, epoch);
    call.result(before);
  }
}

// Returns a number that only rises. The application keeps it outside the file, so that it notices
// when the whole file goes back in time. Only the control row is written, because recording the end
// of every log would take one write for each key.
FENCE_FUNCTION(fence_anchor) {
  int64_t generation = 0;
  run_alone(call, [&] { generation = raise_generation(call); });
  call.result(generation);
}

}  // namespace fence
