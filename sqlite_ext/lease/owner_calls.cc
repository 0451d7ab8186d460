// What an owner does with its lease: fence_renew and fence_release.
#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/lease/lease_state.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

bool renew(Connection* connection, const OwnerCall& call, int64_t lease_ms, int64_t* remaining_ms,
           Failure* failure) noexcept {
  bool can_flush = in_transaction(connection->db);
  const auto judge = [&](LogState* log, Failure* refused) {
    return judge_writer(connection, call, log, refused, judge_owner_mode);
  };
  const auto write = [&](LogState* log, WriteProgress* progress, Failure* refused) {
    LeaseState state;
    if (!state.read(connection, call.name, *log, refused)) {
      return false;
    }
    const bool flushes =
        !state.run_recorded() || (lease_ms > 0 && state.must_flush(*log, lease_ms));
    if (flushes && !can_flush) {
      return false;  // without a failure: it is repeated below
    }
    connection->transaction.durable |= flushes && connection->transaction.enlisted();
    progress->partial = !state.run_recorded() || lease_ms > state.remaining_ms(*log);
    const bool done = state.begin_run(connection, refused) &&
                      state.extend(connection, call.name, *log, lease_ms, refused);
    *remaining_ms = state.remaining_ms(*log);
    return done;
  };
  const auto run = [&] { return run_owner_write(connection, call, judge, write, failure); };
  if (can_flush) {
    return run();
  }
  if (const QuickCommit quick(connection); run() || failure->failed()) {
    return !failure->failed();
  }
  can_flush = true;
  const DurableCommit durable(connection, failure);
  return durable.ready() && run();
}

// In the application's transaction the record keeps its owner until COMMIT, because the triggers
// compare each later write with it.
bool release_owned(Connection* connection, const OwnerCall& call, Failure* failure) noexcept {
  Transaction& transaction = connection->transaction;
  if (!transaction.enlisted()) {
    return release_key(connection, call.name, call.claimant.epoch, failure);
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

bool release(Connection* connection, const OwnerCall& call, bool* owned,
             Failure* failure) noexcept {
  const auto judge = [](Failure*) { return true; };
  const auto write = [&](WriteProgress*, Failure* refused) {
    LogState log;
    if (!check_leases_format(connection, refused) ||
        !read_log(connection, call, judge_owner_mode, &log, refused)) {
      return false;
    }
    *owned = judge_owner(log.ownership(), call.claimant) == nullptr;
    return !*owned || release_owned(connection, call, refused);
  };
  return run_durably(connection, judge, write, failure, OnRefusal::go_on);
}

}  // namespace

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

}  // namespace fence
