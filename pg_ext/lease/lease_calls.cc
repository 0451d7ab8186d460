// fence_renew, fence_release and fence_resign. A renewal or release is stored by the
// commit (txn/lease_changes.h), so a client that freezes after the call holds no row.
#include "pg_ext/lease/lease_calls.h"

#include "pg_ext/base/clock.h"
#include "pg_ext/base/json.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/delegation/delegation_queue.h"
#include "pg_ext/lease/line.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/lease_clock.h"
#include "pg_ext/state/lease_store.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/lease_changes.h"
#include "pg_ext/txn/owned_write.h"
#include "pg_ext/txn/quorum.h"
#include "pg_ext/txn/whole_transaction.h"

namespace fence {

namespace {

// The commit would have to wait for another session's claim or depose anyway. Waiting now makes the
// result true to what happens. Returns the record after that.
StoredRecord await_claim(const OwnerCall& call, StoredRecord record) {
  const auto still_owner = [&] {
    record = read_record(call.name, Reading::glance);
    return may_release_key(record.ownership(), call.claimant);
  };
  if (may_release_key(record.ownership(), call.claimant)) {
    if (find_holders(key_tag(call.name.hash), ShareLock).count > 0 &&
        !wait_for_lone_claim(call.name.hash)) {
      wait_for_open_claims(call.name, monotonic_ms() + settings.commit_wait, still_owner);
    }
    // A claim that has committed since the first read shows neither in that nor in the lock.
    still_owner();
  }
  return record;
}

bool release(FunctionCallInfo fcinfo, const OwnerCall& call, const StoredRecord& seen, Mode mode) {
  note_ownership_change();
  const StoredRecord stored = await_claim(call, seen);
  const Record record = stored.ownership();
  const bool bare = is_bare_call(fcinfo);
  if (!bare) {
    check_late_release(call, stored);
  }
  if (!may_release_key(record, call.claimant)) {
    commit_like_a_write();  // this may be the repeat of a release
    return false;
  }
  // The transaction's other writes must not commit if a takeover comes first. Alone, the release
  // then simply has nothing left to do.
  if (!bare) {
    if (!record.outdated) {  // which can have written nothing
      assert_owner(call.name, call.claimant, mode);
    }
  } else if (is_waited_for(call.name)) {
    share_flush_with_waiter();
  }
  release_with_commit(call.name, call.claimant);
  commit_before_report();
  return true;
}

Mode admit_release(const OwnerCall& call) {
  check_rights_to_write(call.name.ns);
  const Mode mode = check_owner_mode(call).mode;
  check_home(call.name.ns);
  return mode;
}

}  // namespace

Renewal renew_lease(const OwnerCall& call, Mode mode, int64_t lease_ms) {
  const Record record = assert_and_check(call, mode).ownership();
  const KeyLease before = read_lease(call.name).lease;
  const KeyLease extended = extend_lease(record, before, lease_ms, begin_lease_clock());
  note_ownership_change();
  if (lease_ms > 0) {
    renew_with_commit(call.name, lease_ms);
  }
  commit_before_report();
  return {Max(extended.length_ms, pending_renewal_ms(call.name)),
          must_flush_lease(before, extended)};
}

// (namespace, key, epoch, writer, lease_ms)
FENCE_FUNCTION(fence_pg_renew_lease) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  int64_t lease_ms = 0;
  const OwnerCall call =
      arguments.owner_call([&] { lease_ms = arguments.judged(4, judge_lease_ms); });
  check_may_write(call.name.ns);
  const Mode mode = check_owner_mode(call).mode;
  const bool bare = is_bare_call(fcinfo);
  const Renewal renewal = renew_lease(call, mode, lease_ms);
  if (bare && !renewal.must_flush) {
    commit_asynchronously();
  }
  JsonResult json;
  put_lease_renewed(renewal.remaining_ms, &json);
  PG_RETURN_DATUM(json.as_jsonb());
}

// (namespace, key, epoch, writer)
FENCE_FUNCTION(fence_pg_release_key) {
  check_not_doomed();
  const OwnerCall call = Arguments(fcinfo).owner_call();
  const Mode mode = admit_release(call);
  PG_RETURN_BOOL(release(fcinfo, call, read_record(call.name, Reading::glance), mode));
}

bool resign(FunctionCallInfo call, const RecordName& name, const WriterHash& writer) {
  OwnerCall owner = {name, {0, writer}};
  const Mode mode = admit_release(owner);
  StoredRecord record = read_record(name, Reading::glance);
  // A campaign that the client has given up on may be winning right now. A claim in a procedure
  // is not waited for, because a whole job may follow it. Nor is one if this transaction has the
  // campaign's latest poll, which has lost. That claim is a rival's, and may wait for a standby.
  if (record.writer != writer && has_brief_claim(name.hash) && !has_lost_poll(name, writer) &&
      wait_for_lone_claim(name.hash)) {
    record = read_record(name, Reading::glance);
  }
  owner.claimant.epoch = record.epoch;
  // Clients repeat this call without end, so with nothing to release it waits for no standby.
  const bool owns = record.writer == writer && record.ownership().state == RecordState::live;
  const bool released = owns && release(call, owner, record, mode);
  const bool left = leave_line(name, writer);
  return released || left;
}

// (namespace, key, writer)
FENCE_FUNCTION(fence_pg_resign) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  const RecordName name = arguments.record_name();
  PG_RETURN_BOOL(resign(fcinfo, name, arguments.writer(2)));
}

}  // namespace fence
