// fence_depose is a claim that leaves the key without an owner, at the epoch that it has.
#include <algorithm>

#include "core/lease/campaign.h"
#include "core/lease/history.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/owner_write.h"

namespace fence {

namespace {

struct Deposed {
  bool applies = false;
  Maybe<int64_t> ended_epoch;  // It is unknown if the key had no owner.
};

Deposed depose_locked(Call& call, const LogName& name, const Maybe<int64_t>& epoch) {
  const LogState log = read_log(call, {name, {}}, nullptr);
  call.check(judge_acquire_rule(log.rule));
  const Record record = log.ownership();
  if (!call.ok() || !may_depose(record, epoch)) {
    return {};
  }
  const bool has_owner = record.state == RecordState::live;
  if (has_owner) {
    call.note_write();
  }
  release_key(call, name, record.epoch, Ending::depose);
  // The assertion opens the key's protected rows. A write to the log checks the record, too.
  remember_claim(call, {name, {std::max(record.epoch, int64_t{0}), nobody.writer}});
  return {true, has_owner ? record.epoch : Maybe<int64_t>()};
}

void log_depose(const LogName& name, const Maybe<int64_t>& ended_epoch) {
  char text[message_capacity];
  TextSink sink(text, sizeof text);
  put_deposed(name.ns, name.key, ended_epoch, &sink);
  sqlite3_log(SQLITE_NOTICE, "a connection %s", text);
}

}  // namespace

// (namespace, key[, epoch]): whether it has ended an ownership.
FENCE_FUNCTION(fence_depose) {
  const LogName name = call.record_name();
  const Maybe<int64_t> epoch =
      call.is_null(2) ? Maybe<int64_t>() : call.number(2, reasons::bad_epoch);
  Deposed deposed;
  const auto write = [&] { deposed = depose_locked(call, name, epoch); };
  run_durably(
      call, [](Call&) {}, write, OnRefusal::go_on);
  if (call.ok() && deposed.applies) {
    log_depose(name, deposed.ended_epoch);
  }
  call.result(deposed.ended_epoch.known);
}

}  // namespace fence
