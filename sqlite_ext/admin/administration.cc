// Administration: purge, reset and anchor.
#include "core/base/argument.h"
#include "core/base/escape.h"
#include "core/base/name.h"
#include "core/base/number.h"
#include "core/state/mode.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/delegation/waiter_store.h"
#include "sqlite_ext/engine/arguments.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/shard/shard_binding.h"
#include "sqlite_ext/state/content.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/state/handover_store.h"
#include "sqlite_ext/state/lease_store.h"
#include "sqlite_ext/state/log_store.h"
#include "sqlite_ext/txn/history.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

// fence_purge, which forgets deleted and released keys and ends the waits for record locks of their
// namespace, and fence_reset, which lowers an epoch.

namespace {

struct PurgeCall {
  std::string_view ns;
  int64_t age = 0;
  int64_t before = 0;                  // keys deleted after that time stay
  bool goes_on = true;                 // false ends for_each_purgeable
  char refused_key[longest_key] = {};  // for a failure, which outlives the row it is from
};

// Does something with each key that may be purged.
template <typename Do>
bool for_each_purgeable(Connection* connection, PurgeCall* call, Do act, Failure* failure,
                        Sql sql = Sql::purgeable) noexcept {
  Use use(connection, sql);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(call->ns));
    bind_field(use.get(), 2, integer_field(call->before));
    bind_field(use.get(), 3, integer_field(sql == Sql::purgeable ? most_purged : -1));
  }
  while (call->goes_on && use.step()) {
    LogName name{call->ns, {}};
    if (!read_text(use.get(), 0, &name.key)) {
      failure->refuse(reasons::corrupt_record);
      return false;
    }
    if (!act(name)) {
      const std::string_view key = beginning_of(name.key, sizeof call->refused_key);
      failure->name_key(call->ns, copy_bytes(key, call->refused_key));
      return false;
    }
  }
  if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
  }
  return use.rc() == SQLITE_OK;
}

// The namespace with the floors of those keys. Each record is read as for a claim: a
// floor that somebody else has lowered must not pass on.
bool merge_floors(Connection* connection, PurgeCall* call, NamespaceState* state, int64_t* count,
                  Failure* failure) noexcept {
  const auto merge = [&](const LogName& name) {
    OwnerCall key;
    key.name = name;
    LogState log;
    if (!read_log(connection, key, nullptr, &log, failure)) {
      return false;
    }
    state->rule.floor = merged_floor(state->rule.floor, log.record.epoch);
    ++*count;
    return true;
  };
  return for_each_purgeable(connection, call, merge, failure);
}

// Deletes as many released keys as this call can still purge. The triggers let only the record of
// a deleted key go.
bool delete_released(Connection* connection, PurgeCall* call, Failure* failure) noexcept {
  int64_t count = 0;
  const auto count_deleted = [&](const LogName&) { return ++count > 0; };
  const auto delete_if_due = [&](const LogName& name) {
    OwnerCall key;
    key.name = name;
    LogState log;
    Maybe<Handover> last;
    if (!read_log(connection, key, nullptr, &log, failure) ||
        !read_handover(connection, name, &last, failure)) {
      return false;
    }
    if (!may_purge_released(log.ownership(), last.value, call->before, log.end.last_ever())) {
      return true;
    }
    call->goes_on = ++count < most_purged;
    log.record.deleted_at = last.value.at_ms;
    return store_record(connection, name, &log, failure);
  };
  const bool done = for_each_purgeable(connection, call, count_deleted, failure) &&
                    (count == most_purged || for_each_purgeable(connection, call, delete_if_due,
                                                                failure, Sql::released_keys));
  call->goes_on = true;
  return done;
}

bool purge_locked(Connection* connection, PurgeCall* call, int64_t* count,
                  Failure* failure) noexcept {
  call->before = purge_cutoff(now_ms(), call->age);
  NamespaceState state;
  const auto remove = [&](const LogName& name) { return forget_key(connection, name, failure); };
  if (!read_namespace(connection, call->ns, &state, failure) ||
      !check_generation(connection, state.generation, failure)) {
    return false;
  }
  if (!remove_expired_waiters(connection, state.seal_key, call->ns, failure) ||
      !delete_released(connection, call, failure) ||
      !merge_floors(connection, call, &state, count, failure) ||
      !end_waits(connection, state.seal_key, call->ns, failure)) {
    return false;
  }
  return *count == 0 || (store_namespace(connection, call->ns, &state, failure) &&
                         (!state.space.bound() || mint_past_floor(connection, state, failure)) &&
                         for_each_purgeable(connection, call, remove, failure));
}

// What stands there is lowered to epoch; *before: what it was.
bool reset_locked(Connection* connection, const LogName& name, int64_t epoch, int64_t* before,
                  Failure* failure) noexcept {
  OwnerCall key;
  key.name = name;
  LogState log;
  if (!read_log(connection, key, nullptr, &log, failure)) {
    return false;
  }
  const Reason* reason = judge_reset(log.ownership(), epoch);
  if (reason != nullptr) {
    failure->refuse(ownership_refusal(reason, log.ownership(), {epoch, {}}));
    return false;
  }
  if (!record_reset(connection, name, log, failure)) {
    return false;
  }
  *before = log.record.epoch;
  set_owner({epoch, nobody.writer}, &log);
  log.record.reset_last = log.end.last_ever();
  // The epoch of the handover and the lease can be claimed again.
  return store_record(connection, name, &log, failure) &&
         drop_handover(connection, name, failure) && drop_key_lease(connection, name, failure);
}

void log_reset(const LogName& name, int64_t before, int64_t epoch) noexcept {
  char names[message_capacity];
  TextSink sink(names, sizeof names);
  put_escaped(name.ns, &sink);
  sink.put(", key ");
  put_escaped(name.key, &sink);
  sqlite3_log(SQLITE_NOTICE, "fence_reset: epoch %lld lowered to %lld, namespace %s",
              static_cast<long long>(before), static_cast<long long>(epoch), names);
}

}  // namespace

// (namespace, older_than_ms)
void fence_purge(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  PurgeCall call;
  int64_t count = 0;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress*, Failure* refused) {
    return purge_locked(connection, &call, &count, refused);
  };
  if (!scope.entered() || !read_name(values[0], reasons::bad_namespace, &call.ns, &failure) ||
      !read_number(values[1], reasons::bad_age, &call.age, &failure) ||
      !run_alone(connection, write, &failure)) {
    if (failure.refusal().ns.empty()) {
      failure.name_key(call.ns, {});
    }
    failure.raise(context);
    return;
  }
  sqlite3_result_int64(context, count);
}

// (namespace, key, epoch)
void fence_reset(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  LogName name;
  int64_t epoch = 0;
  int64_t before = 0;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress*, Failure* refused) {
    return reset_locked(connection, name, epoch, &before, refused);
  };
  if (!scope.entered() || !read_name(values[0], reasons::bad_namespace, &name.ns, &failure) ||
      !read_text_key(values[1], reasons::bad_key, &name.key, &failure) ||
      !read_number(values[2], reasons::bad_epoch, &epoch, &failure) ||
      !run_alone(connection, write, &failure)) {
    failure.name_key(name.ns, name.key);
    failure.raise(context);
    return;
  }
  log_reset(name, before, epoch);
  sqlite3_result_int64(context, before);
}

// fence_anchor(): a number that only rises, for the application to keep outside of the
// file, so that it notices when the whole file goes back in time.

namespace {

// No file is anchored that often.
const Reason generations_used_up = {
    Code::corrupt, "file generation has reached the highest possible value",
    "restore the file from a backup, because its generation was modified outside Fence"};

bool raise_generation(Connection* connection, Control* control, Failure* failure) noexcept {
  if (!read_control(connection, control, failure)) {
    return false;
  }
  if (control->generation == greatest_number) {
    failure->refuse(generations_used_up);
    return false;
  }
  ++control->generation;
  return store_control(connection, *control, true, failure);
}

}  // namespace

// Writes the control row only. Recording the end of every log would take one write per key.
void fence_anchor(sqlite3_context* context, int, sqlite3_value**) {
  Connection* connection = connection_of(context);
  Control control;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto write = [&](WriteProgress*, Failure* refused) {
    return raise_generation(connection, &control, refused);
  };
  if (!scope.entered() || !run_alone(connection, write, &failure)) {
    failure.raise(context);
    return;
  }
  sqlite3_result_int64(context, control.generation);
}

}  // namespace fence
