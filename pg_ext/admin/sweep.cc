// fence_sweep. It first reads each key without a lock, so that a key in use is not disturbed.
#include "core/lease/sweep.h"

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/json.h"
#include "pg_ext/lease/line.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/handover_store.h"
#include "pg_ext/state/history_store.h"
#include "pg_ext/state/key_content.h"
#include "pg_ext/state/lease_clock.h"
#include "pg_ext/state/lease_store.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/table/row_writes.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/quorum.h"
#include "pg_ext/txn/transaction.h"

namespace fence {

namespace {

const Reason sweep_on_citus = {Code::configuration,
                               "cannot sweep %N because Citus has distributed its keys",
                               "reuse a fixed set of keys, because each node has its own floor"};

NamespaceRule check_sweep_rule(std::string_view ns) {
  const NamespaceRule rule = namespace_rule(ns);
  const Reason* reason =
      relations().record.spread == Spread::nodes ? &sweep_on_citus : judge_sweep_rule(rule);
  if (reason != nullptr) {
    raise_error(about({ns, {}}, *reason));
  }
  return rule;
}

bool is_held(const LOCKTAG& tag) {
  const Holders holders = find_holders(tag, AccessExclusiveLock);
  pfree(holders.ids);
  return holders.count > 0;
}

// A transaction of very many keys does not show which they are. It can commit only for an owner.
bool is_asserted(const RecordName& name, const Record& record) {
  return layer(Layer::sweep_unused) && (is_held(key_tag(name.hash)) ||
                                        (record.state == RecordState::live && is_held(many_tag())));
}

bool is_due(const Sweep& sweep, const RecordName& name, const Handover& handover) {
  const StoredRecord record = read_record(name, Reading::glance);
  SweptKey key = {record.ownership(), handover, {}, record.deleted_at / 1000};
  if (key.record.state == RecordState::live) {
    key.lease = read_lease(name).lease;
  }
  if (!sweep.is_due(key)) {
    return false;  // whatever its log holds
  }
  key.last_idx = find_log_end(name, record).last_ever();
  return sweep.is_due(key) && !has_data_value(name, record, sweep) &&
         !is_asserted(name, key.record);
}

// Under the key's lock. Large claims and batch renewals hold a key only by its rows. They are
// excluded first, because one that committed after the check would leave nothing to find.
bool is_still_due(const Sweep& sweep, const RecordName& name) {
  if (find_row_claim(name).known ||
      (layer(Layer::sweep_renewer) && find_renewer(name, read_lease(name)).known)) {
    return false;
  }
  return is_due(sweep, name, read_handover(name).handover) || !layer(Layer::sweep_rechecks);
}

// Returns the key's epoch, or nothing if another transaction has locked one of its rows. Whatever
// can fail comes first, so that a key that stays loses nothing.
Maybe<int64_t> remove_key(const RecordName& name) {
  const StoredRecord record = read_record(name, Reading::locked);
  if (!remove_leftovers(name, record).all || !try_lock_values(name)) {
    return {};
  }
  Relation table = open_table(relations().record, RowExclusiveLock);
  const bool removed = remove_row(table, record.row);
  table_close(table, NoLock);
  if (!removed) {
    return {};
  }
  remove_values(name, record);
  remove_lease(name);
  remove_handover(name);
  remove_history(name);
  return record.epoch;
}

Maybe<int64_t> sweep_key(const Sweep& sweep, const RecordName& name) {
  // First, so that no key is held during the wait for a commit of very many keys.
  lock_domain_for_claim();
  if (!try_lock_key_for_claim(name.hash)) {
    return {};
  }
  const Maybe<int64_t> epoch = is_still_due(sweep, name) ? remove_key(name) : Maybe<int64_t>();
  if (!epoch.known) {
    let_go(key_tag(name.hash), ExclusiveLock);
    let_go(claim_queue_tag(name.hash), ExclusiveLock);
  }
  return epoch;
}

struct Page {
  RecordName due[most_swept];
  int count = 0;
  std::string_view next;
};

Page read_page(const Sweep& sweep, std::string_view ns, std::string_view after) {
  Page page;
  IndexScan scan(relations().handover);
  scan.equal(ns);
  scan.above(after);
  scan.begin(SnapshotSelf);
  for (int examined = 1; examined <= most_swept && scan.next(); ++examined) {
    const RecordName in_row = leading_name_of(scan.row());
    const RecordName name = {ns, bytes_of(text_datum(in_row.key)), in_row.hash};
    const Handover handover = handover_of(scan.row()).handover;
    if (sweep.is_old(handover) && is_due(sweep, name, handover)) {
      page.due[page.count++] = name;
    }
    if (examined == most_swept) {
      page.next = name.key;
    }
  }
  scan.end();
  return page;
}

// The lock pauses every commit in the database, so it is taken only if the floor rises.
void raise_floor(std::string_view ns, int64_t epoch) {
  if (raises_floor(namespace_rule(ns), epoch)) {
    lock_namespace_rules();
    NamespaceRule rule = check_sweep_rule(ns);
    rule.floor = merged_floor(rule.floor, epoch);
    write_namespace_rule(ns, rule, {});
  }
}

}  // namespace

// (namespace, older_than_ms, after, jobs)
FENCE_FUNCTION(fence_pg_sweep) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  const std::string_view ns = arguments.ns();
  const int64_t older_than_ms = arguments.number(1, reasons::bad_sweep_age);
  const std::string_view after = arguments.name_prefix(2, reasons::bad_sweep_after);
  if (arguments.is_null(3)) {
    arguments.refuse(reasons::bad_jobs);
  }
  check_rights_to_write(ns);
  check_alone({ns, {}});
  check_home(ns);
  check_sweep_rule(ns);
  begin_own_transaction();
  note_ownership_change();
  if (after.empty()) {
    remove_expired_places(ns);
  }
  const Sweep sweep = {older_than_ms, DatumGetBool(arguments.datum(3)),
                       GetCurrentTimestamp() / 1000, wall_clock_us(), begin_lease_clock()};
  const Page page = read_page(sweep, ns, after);
  int64_t removed = 0;
  int64_t highest = -1;
  for (int i = 0; i < page.count; ++i) {
    CHECK_FOR_INTERRUPTS();
    if (const Maybe<int64_t> epoch = sweep_key(sweep, page.due[i]); epoch.known) {
      ++removed;
      highest = merged_floor(highest, epoch.value);
    }
  }
  if (removed > 0) {
    raise_floor(ns, highest);
    flush_with_this_transaction();
  }
  JsonResult json;
  put_swept(removed, page.next, &json);
  PG_RETURN_DATUM(json.as_jsonb());
}

}  // namespace fence
