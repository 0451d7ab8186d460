// What an owner does with its lease: fence_renew, fence_renew_many, fence_release and
// fence_resign.
#include "core/lease/history.h"
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/json_argument.h"
#include "sqlite_ext/lease/takeover.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

// Extends the lease of the key's owner. Returns false without a failure if that needs a flush which
// the transaction cannot give; see flush_if_needed.
bool extend(Connection* connection, const LogName& name, const LogState& log, int64_t lease_ms,
            bool can_flush, LeaseState* state, WriteProgress* progress, Failure* failure) noexcept {
  const bool flushes = !state->run_recorded() || (lease_ms > 0 && state->must_flush(log, lease_ms));
  if (flushes && !can_flush) {
    return false;
  }
  connection->transaction.durable |= flushes && connection->transaction.enlisted();
  progress->partial |= !state->run_recorded() || lease_ms > state->remaining_ms(log);
  return state->begin_run(connection, failure) &&
         state->extend(connection, name, log, lease_ms, failure);
}

bool renew(Connection* connection, const OwnerCall& call, int64_t lease_ms, int64_t* remaining_ms,
           Failure* failure) noexcept {
  const auto judge = [&](LogState* log, Failure* refused) {
    return judge_writer(connection, call, log, refused, judge_owner_mode);
  };
  const auto run = [&](bool can_flush) {
    const auto write = [&](LogState* log, WriteProgress* progress, Failure* refused) {
      LeaseState state;
      const bool done =
          state.read(connection, call.name, *log, refused) &&
          extend(connection, call.name, *log, lease_ms, can_flush, &state, progress, refused);
      *remaining_ms = state.remaining_ms(*log);
      return done;
    };
    return run_owner_write(connection, call, judge, write, failure);
  };
  return flush_if_needed(connection, run, failure);
}

struct Renewed {
  ListedOwner owner;
  Code code = Code::none;  // why it was not
};

bool renew_many(Connection* connection, const ItemList<Renewed>& list, int64_t lease_ms,
                Failure* failure) noexcept {
  LeaseState state;
  const auto renew_one = [&](Renewed* one, bool can_flush, WriteProgress* progress) {
    const OwnerCall call = {{one->owner.ns, one->owner.key}, {one->owner.epoch, one->owner.writer}};
    LogState log;
    Failure refused;
    const bool owns = judge_writer(connection, call, &log, &refused, judge_owner_mode) &&
                      state.read(connection, call.name, log, &refused);
    one->code = refused.code();
    if (!owns && one->code == Code::none) {
      *failure = refused;  // an error of SQLite
    }
    return owns ? extend(connection, call.name, log, lease_ms, can_flush, &state, progress, failure)
                : !failure->failed();
  };
  const auto run = [&](bool can_flush) {
    const auto write = [&](WriteProgress* progress, Failure*) {
      // Otherwise the file's refusal would be reported as each key's own.
      bool goes_on = check_installed(connection, failure);
      for (int i = 0; goes_on && i < list.count; ++i) {
        goes_on = renew_one(&list.items[i], can_flush, progress);
      }
      return goes_on;
    };
    return run_write(
        connection, [](Failure*) { return true; }, write, failure, OnRefusal::go_on);
  };
  return flush_if_needed(connection, run, failure);
}

// In the application's transaction the record keeps its owner until COMMIT, because the triggers
// compare each later write with it.
bool release_owned(Connection* connection, const OwnerCall& call, Failure* failure) noexcept {
  Transaction& transaction = connection->transaction;
  if (!transaction.enlisted()) {
    return release_key(connection, call.name, call.claimant.epoch, Ending::release, failure);
  }
  if (!remember_epoch(connection, call, failure)) {
    return false;
  }
  if (!transaction.releases.push(call.name.ns, call.name.key, call.claimant.epoch,
                                 transaction.level)) {
    failure->out_of_memory();
  }
  return !failure->failed();
}

// For a caller that is not the owner. Its transaction may rely on the release to assert its writes.
bool check_late_release(Connection* connection, const OwnerCall& call, const LogState& log,
                        Failure* failure) noexcept {
  const DeleteVerdict verdict = judge_delete(log.ownership(), log.lives(), call.claimant);
  const bool deleted_by_caller = verdict.action == DeleteAction::nothing;
  if (!connection->writes.any() || connection->transaction.has_asserted() || deleted_by_caller ||
      !layer(Layer::release_asserts)) {
    return true;
  }
  failure->refuse(ownership_refusal(verdict.refusal, log.ownership(), call.claimant));
  failure->name_key(call.name.ns, call.name.key);
  doom(connection, failure->refusal());
  return false;
}

bool release(Connection* connection, const OwnerCall& call, bool* owned,
             Failure* failure) noexcept {
  const auto judge = [](Failure*) { return true; };
  const auto write = [&](WriteProgress*, Failure* refused) {
    LogState log;
    if (!read_log(connection, call, judge_owner_mode, &log, refused)) {
      return false;
    }
    *owned = judge_owner(log.ownership(), call.claimant) == nullptr;
    return *owned ? release_owned(connection, call, refused)
                  : check_late_release(connection, call, log, refused);
  };
  return run_durably(connection, judge, write, failure, OnRefusal::go_on);
}

}  // namespace

// Only a release is flushed. A place that a crash brings back is passed like any silent one.
bool resign(Connection* connection, OwnerCall call, bool* resigned, Failure* failure) noexcept {
  Takeover key(call.name);
  const auto run = [&](bool can_flush) {
    const auto write = [&](WriteProgress* progress, Failure* refused) {
      if (!key.read(connection, {0, call.claimant.writer}, refused, judge_owner_mode)) {
        return false;
      }
      call.claimant.epoch = key.log.record.epoch;
      // A key that only unfenced writes have made has no epoch, which any writer would match.
      const bool owns = call.claimant.epoch != unfenced_epoch &&
                        may_release_key(key.log.ownership(), call.claimant);
      if (owns && !can_flush) {
        return false;
      }
      *resigned = owns || key.has_place();
      progress->partial = key.has_place();
      connection->transaction.durable |= owns && connection->transaction.enlisted();
      return key.leave_line(connection, refused) &&
             (!owns || release_owned(connection, call, refused));
    };
    return run_write(
        connection, [](Failure*) { return true; }, write, failure, OnRefusal::go_on);
  };
  return flush_if_needed(connection, run, failure);
}

// (namespace, key, epoch, writer[, lease_ms])
void fence_renew(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  OwnerCall call;
  int64_t lease_ms = default_key_lease_ms;
  int64_t remaining_ms = 0;
  Failure failure;
  const CallScope scope(connection, &failure);
  if (!scope.entered() || !read_owner_call(connection, values, &call, &failure) ||
      !(call.writer_sound || check_epoch_given(call, &failure)) ||  // a bad writer comes first
      (count > 4 && !read_lease_ms(values[4], &lease_ms, &failure)) ||
      !check_epoch_given(call, &failure) ||
      !renew(connection, call, lease_ms, &remaining_ms, &failure)) {
    failure.name_key(call.name.ns, call.name.key);
    failure.raise(context);
    return;
  }
  JsonResult json(context);
  put_lease_renewed(remaining_ms, &json);
  json.finish();
}

// (namespace, key, epoch, writer)
void fence_release(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  OwnerCall call;
  bool owned = false;
  Failure failure;
  const CallScope scope(connection, &failure);
  if (!scope.entered() || !read_owner_call(connection, values, &call, &failure) ||
      !check_epoch_given(call, &failure) || !release(connection, call, &owned, &failure)) {
    failure.name_key(call.name.ns, call.name.key);
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, owned ? 1 : 0);
}

// (owners[, lease_ms])
void fence_renew_many(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Arena arena;
  ItemList<Renewed> list;
  int64_t lease_ms = default_key_lease_ms;
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto take = [](const JsonElement& element, Renewed* one) {
    return take_owner(element, &one->owner);
  };
  if (!scope.entered() ||
      !read_list(connection, values[0], lists::owners, take, &arena, &list, &failure) ||
      (count > 1 && !read_lease_ms(values[1], &lease_ms, &failure)) ||
      !renew_many(connection, list, lease_ms, &failure)) {
    failure.raise(context);
    return;
  }
  JsonResult json(context);
  json.put("[");
  for (int i = 0; i < list.count; ++i) {
    if (list.items[i].code != Code::none) {
      put_not_renewed(i, rule_of(list.items[i].code).sqlstate, &json);
    }
  }
  json.put("]");
  json.finish();
}

// (namespace, key, writer)
void fence_resign(sqlite3_context* context, int, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  OwnerCall call;
  bool resigned = false;
  Failure failure;
  const CallScope scope(connection, &failure);
  if (!scope.entered() || !read_log_name(connection, values, &call.name, &failure) ||
      !read_writer(values[2], &call.claimant.writer, &failure) ||
      !resign(connection, call, &resigned, &failure)) {
    failure.name_key(call.name.ns, call.name.key);
    failure.raise(context);
    return;
  }
  sqlite3_result_int(context, resigned ? 1 : 0);
}

}  // namespace fence
