// fence_depose: a claim that leaves the key without an owner, at the epoch that it has.
#include <algorithm>

#include "core/base/argument.h"
#include "core/lease/history.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/lease/lease_state.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

struct Depose {
  LogName name;
  Maybe<int64_t> epoch;
  bool applies = false;
  Maybe<int64_t> ended_epoch;
};

bool depose_locked(Connection* connection, Depose* call, WriteProgress* progress,
                   Failure* failure) noexcept {
  LogState log;
  if (!read_log(connection, {call->name, {}}, nullptr, &log, failure) ||
      !passes(judge_acquire_rule(log.rule), failure)) {
    return false;
  }
  const Record record = log.ownership();
  call->applies = may_depose(record, call->epoch);
  if (!call->applies) {
    return true;
  }
  if (record.state == RecordState::live) {
    call->ended_epoch = record.epoch;
    progress->partial = true;
  }
  // The assertion opens the key's protected rows. A write to the log checks the record, too.
  const OwnerCall asserted = {call->name, {std::max(record.epoch, int64_t{0}), nobody.writer}};
  return release_key(connection, call->name, record.epoch, Ending::depose, failure) &&
         remember_claim(connection, asserted, failure);
}

void log_depose(const Depose& call) noexcept {
  char text[message_capacity];
  TextSink sink(text, sizeof text);
  put_deposed(call.name.ns, call.name.key, call.ended_epoch, &sink);
  sqlite3_log(SQLITE_NOTICE, "a connection %s", text);
}

}  // namespace

// (namespace, key[, epoch])
void fence_depose(sqlite3_context* context, int count, sqlite3_value** values) {
  Connection* connection = connection_of(context);
  Depose call;
  Failure failure;
  const CallScope scope(connection, &failure);
  call.epoch.known = count > 2 && sqlite3_value_type(values[2]) != SQLITE_NULL;
  const auto write = [&](WriteProgress* progress, Failure* refused) {
    return depose_locked(connection, &call, progress, refused);
  };
  if (!scope.entered() || !read_log_name(connection, values, &call.name, &failure) ||
      (call.epoch.known &&
       !read_number(values[2], reasons::bad_epoch, &call.epoch.value, &failure)) ||
      !run_durably(
          connection, [](Failure*) { return true; }, write, &failure, OnRefusal::go_on)) {
    failure.name_key(call.name.ns, call.name.key);
    failure.raise(context);
    return;
  }
  if (call.applies) {
    log_depose(call);
  }
  sqlite3_result_int(context, call.ended_epoch.known ? 1 : 0);
}

}  // namespace fence
