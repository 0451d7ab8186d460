// fence_renew and fence_release. A renewal or release is stored by the
// commit (txn/lease_changes.h), so a client that freezes after the call holds no row.
#include "pg_ext/base/json.h"
#include "pg_ext/delegation/delegation_queue.h"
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

namespace fence {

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
  const Record record = assert_and_check(call, mode).ownership();
  const KeyLease before = read_lease(call.name).lease;
  const KeyLease extended = extend_lease(record, before, lease_ms, begin_lease_clock());
  note_ownership_change();
  if (lease_ms > 0) {
    renew_with_commit(call.name, lease_ms);
  }
  if (bare && !must_flush_lease(before, extended)) {
    commit_asynchronously();
  }
  commit_before_report();
  JsonResult json;
  put_lease_renewed(Max(extended.length_ms, pending_renewal_ms(call.name)), &json);
  PG_RETURN_DATUM(json.as_jsonb());
}

// (namespace, key, epoch, writer)
FENCE_FUNCTION(fence_pg_release_key) {
  check_not_doomed();
  const OwnerCall call = Arguments(fcinfo).owner_call();
  check_rights_to_write(call.name.ns);
  const Mode mode = check_owner_mode(call).mode;
  check_home(call.name.ns);
  note_ownership_change();
  const Record record = read_record(call.name, Reading::glance).ownership();
  if (!may_release_key(record, call.claimant)) {
    commit_like_a_write();  // this may be the repeat of a release
    PG_RETURN_BOOL(false);
  }
  // The transaction's other writes must not commit if a takeover comes first. Alone, the release
  // then simply has nothing left to do.
  if (!is_bare_call(fcinfo)) {
    if (!record.outdated) {  // which can have written nothing
      assert_owner(call.name, call.claimant, mode);
    }
  } else if (is_waited_for(call.name)) {
    share_flush_with_waiter();
  }
  release_with_commit(call.name, call.claimant);
  commit_before_report();
  PG_RETURN_BOOL(true);
}

}  // namespace fence
