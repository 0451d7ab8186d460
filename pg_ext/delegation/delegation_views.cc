// delegation_pending, membership_drain_status, and the state that fence_doctor checks. A standby
// has no delegations, because they are not logged.
#include "core/base/argument.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/json.h"
#include "pg_ext/base/rows.h"
#include "pg_ext/delegation/delegation_call.h"
#include "pg_ext/delegation/delegation_queue.h"
#include "pg_ext/delegation/delegation_store.h"
#include "pg_ext/delegation/home_store.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/life.h"
#include "pg_ext/table/owner_rights.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/access.h"

extern "C" {
#include "access/xlog.h"
}

namespace fence {

namespace {

Datum token_datum(const Delegation& one) { return text_datum(spell_token(one.token()).view()); }

}  // namespace

// (holder) -> (scope, key, token)
FENCE_FUNCTION(fence_pg_pending) {
  const WriterHash holder = read_holder(Arguments(fcinfo), 0);
  Rows rows(fcinfo);
  if (RecoveryInProgress()) {
    return 0;
  }
  const Life life = find_life();
  auto scan = DelegationScan::listed(&holder);
  while (scan.next()) {
    const RecordName& name = scan.name();
    const Delegation& one = scan.stored().delegation;
    if (is_held(one, moment_of(name.ns, life)) && may_read(name.ns) &&
        (one.recalled_ms != 0 || is_waited_for(name))) {
      Datum values[3] = {text_datum(name.ns), text_datum(name.key), token_datum(one)};
      bool nulls[3] = {};
      rows.add(values, nulls);
    }
  }
  scan.end();
  return 0;
}

// () -> (epoch, active, sound, counter, highest)
FENCE_FUNCTION(fence_pg_home_state) {
  Rows rows(fcinfo);
  const Home& home = home_now();
  Datum values[5] = {Int64GetDatum(home.membership.epoch), BoolGetDatum(home.membership.active),
                     BoolGetDatum(home.fault == nullptr)};
  bool nulls[5] = {false, false, false, true, true};
  if (!RecoveryInProgress()) {
    int64_t highest = find_life().forgotten;
    DelegationScan scan;
    while (scan.next()) {
      highest = Max(highest, scan.stored().delegation.counter);
    }
    scan.end();
    values[3] = Int64GetDatum(last_value_of(relations().delegation_counter));
    values[4] = Int64GetDatum(highest);
    nulls[3] = nulls[4] = false;
  }
  rows.add(values, nulls);
  return 0;
}

namespace {

void add(const Delegation& one, int64_t left_ms, Drain* drain) {
  for (int i = 0; i < drain->holder_count; ++i) {
    Outstanding* known = &drain->holders[i];
    if (known->holder == one.holder) {
      known->add(left_ms);
      return;
    }
  }
  const auto room = sizeof(Outstanding) * (static_cast<size_t>(drain->holder_count) + 1);
  drain->holders = static_cast<Outstanding*>(
      drain->holders == nullptr ? palloc(room) : repalloc(drain->holders, room));
  drain->holders[drain->holder_count++] = {one.holder, 1, left_ms};
}

// Whatever the membership is by now: nobody told the holders that it has changed.
Drain find_outstanding() {
  Drain drain;
  const Life life = find_life();
  auto scan = DelegationScan::listed(nullptr);
  while (scan.next()) {
    const Delegation& one = scan.stored().delegation;
    const Moment moment = moment_of(scan.name().ns, life);
    const int64_t left_ms = left_outside(one, moment);
    if (!one.released && one.reign.incarnation == life.incarnation && left_ms > 0) {
      add(one, left_ms, &drain);
    }
  }
  scan.end();
  return drain;
}

}  // namespace

FENCE_FUNCTION(fence_pg_drain_status) {
  static_cast<void>(fcinfo);
  check_can_write();
  const Home& home = home_now();
  Drain drain = find_outstanding();
  drain.quarantine_ms = longest_quarantine_ms(moment_of({}, Life()));
  JsonResult json;
  put_drain_status(home.membership, home.name, drain, &json);
  PG_RETURN_DATUM(json.as_jsonb());
}

}  // namespace fence
