// fence_renew_many. Unlike fence_renew it asserts nothing, so no key can fail or delay its commit.
// It writes each lease at once, and holds the key's locks only for that; see find_renewer().
// It also evicts the paused transactions of earlier owners, whose first watcher may have gone.
#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/json.h"
#include "pg_ext/call/json_argument.h"
#include "pg_ext/state/lease_clock.h"
#include "pg_ext/state/lease_store.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/lease_changes.h"
#include "pg_ext/txn/owned_write.h"
#include "pg_ext/txn/quorum.h"
#include "pg_ext/txn/transaction.h"

namespace fence {

namespace {

constexpr const char* no_privilege = "42501";
// A larger batch first asks once whether any transaction could be due for eviction.
constexpr int most_probed_keys = 8;

const char* sqlstate_of(Code code) { return rule_of(code).sqlstate; }

const char* sqlstate_of(const Reason* reason) {
  return reason == nullptr ? nullptr : sqlstate_of(reason->code);
}

// Under the savepoint, so that an error that is caught leaves no key locked.
bool try_hold(const LOCKTAG& tag, LOCKMODE mode) {
  if (!try_hold_lock(tag, mode)) {
    return false;
  }
  hand_to_savepoint(tag, mode);
  return true;
}

bool try_lock_lease(const RecordName& name) {
  if (!try_hold(key_tag(name.hash), ShareLock)) {
    return false;
  }
  if (try_hold(lease_tag(name.hash), ExclusiveLock)) {
    return true;
  }
  let_go_in_savepoint(key_tag(name.hash), ShareLock);
  return false;
}

void unlock_lease(const RecordName& name) {
  let_go_in_savepoint(lease_tag(name.hash), ExclusiveLock);
  let_go_in_savepoint(key_tag(name.hash), ShareLock);
}

class BatchRenewal {
 public:
  BatchRenewal(int64_t lease_ms, int keys)
      : lease_ms_(lease_ms),
        evicts_(lease_ms > 0 && layer(Layer::renewal_evicts) &&
                (keys <= most_probed_keys || may_any_be_due())) {}

  // Returns the SQLSTATE that says why the lease was not renewed, or nullptr.
  const char* renew(const ListedOwner& owner) {
    const RecordName name = {owner.ns, owner.key, record_hash(owner.ns, owner.key)};
    if (const char* refused = admit(name)) {
      return refused;
    }
    const bool locked = try_lock_lease(name);
    const StoredRecord record = records_.read(name);
    const char* code = sqlstate_of(judge_owner(record.ownership(), {owner.epoch, owner.writer}));
    const bool claimed = !locked || (record.changing && find_row_claim(name).known);
    if (code == nullptr && ((claimed && layer(Layer::renewal_locks)) || !extend(name, record))) {
      code = sqlstate_of(Code::contended);
    }
    if (locked) {
      unlock_lease(name);
    }
    if (code == nullptr && evicts_) {
      watch_other_owners({name, {owner.epoch, owner.writer}});
    }
    return code;
  }

  void end() { records_.end(); }
  bool must_flush() const { return must_flush_; }

 private:
  static const char* admit(const RecordName& name) {
    if (!may_write(name.ns)) {
      return no_privilege;
    }
    if (whereabouts().away != nullptr && layer(Layer::home_check)) {
      return sqlstate_of(whereabouts().away);
    }
    if (!is_on_this_node(name)) {
      return sqlstate_of(Code::configuration);
    }
    return sqlstate_of(judge_owner_mode(namespace_rule(name.ns).mode, true));
  }

  // False if another session's uncommitted renewal holds the row.
  bool extend(const RecordName& name, const StoredRecord& record) {
    if (lease_ms_ == 0) {
      return true;
    }
    StoredLease stored = read_lease(name);
    if (!stored.settled) {
      if (find_renewer(name, stored).known) {
        return false;
      }
      stored = read_lease(name);
    }
    if (clock_.run == 0) {
      clock_ = begin_lease_clock();
      begin_renewing_rows();
    }
    clock_.now_ms = boottime_ms();
    const KeyLease before = stored.lease;
    stored.lease = extend_lease(record.ownership(), before, lease_ms_, clock_);
    write_lease(name, stored);
    must_flush_ = must_flush_ || must_flush_lease(before, stored.lease);
    return true;
  }

  int64_t lease_ms_;
  bool evicts_;
  RecordReader records_;
  LeaseClock clock_;
  bool must_flush_ = false;
};

}  // namespace

// (owners, lease_ms)
FENCE_FUNCTION(fence_pg_renew_many) {
  check_not_doomed();
  const Arguments arguments(fcinfo);
  int count = 0;
  const ListedOwner* owners =
      JsonList(arguments, 0, lists::owners).read<ListedOwner>(take_owner, &count);
  BatchRenewal batch(arguments.judged(1, judge_lease_ms), count);
  check_can_write();
  const bool bare = is_bare_call(fcinfo);
  note_ownership_change();
  JsonResult json;
  json.put("[");
  for (int i = 0; i < count; ++i) {
    CHECK_FOR_INTERRUPTS();
    if (const char* code = batch.renew(owners[i])) {
      put_not_renewed(i, code, &json);
    }
  }
  batch.end();
  json.put("]");
  if (batch.must_flush() && layer(Layer::durable_claim)) {
    flush_with_this_transaction();
  } else if (bare) {
    commit_asynchronously();
  }
  commit_before_report();
  PG_RETURN_DATUM(json.as_jsonb());
}

}  // namespace fence
