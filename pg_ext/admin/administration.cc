// Administration: purge, reset, the rules of namespaces, the policy, version and capabilities.
#include "core/base/argument.h"
#include "pg_ext/base/json.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/delegation/delegation_queue.h"
#include "pg_ext/delegation/home_store.h"
#include "pg_ext/lease/line.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/shard/shard_binding.h"
#include "pg_ext/shard/shard_store.h"
#include "pg_ext/state/handover_store.h"
#include "pg_ext/state/key_content.h"
#include "pg_ext/state/lease_store.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/state/policy_store.h"
#include "pg_ext/state/protection_store.h"
#include "pg_ext/state/term_store.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/row_writes.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/history.h"
#include "pg_ext/txn/owned_write.h"
#include "pg_ext/txn/quorum.h"

extern "C" {
#include "utils/guc.h"
#include "utils/timestamp.h"
}

namespace fence {

// fence_purge, which forgets deleted and released keys, and fence_reset, which lowers an epoch.

namespace {

// purge_cutoff as the server counts time: in microseconds, with a value for "ever".
TimestampTz cutoff(int64_t older_than_ms) {
  const int64_t before = purge_cutoff(GetCurrentTimestamp() / 1000, older_than_ms);
  constexpr int64_t most = INT64_MAX / 1000;
  return before > most ? DT_NOEND : before < -most ? DT_NOBEGIN : before * 1000;
}

bool may_purge(const RecordName& name, const StoredRecord& record, TimestampTz before) {
  if (!record.lives) {
    return record.exists && record.deleted_at <= before;
  }
  return may_purge_released(record.ownership(), read_handover(name).handover, before / 1000,
                            find_log_end(name, record).last_ever()) &&
         (has_no_content(name) || !layer(Layer::purge_keeps_logs));
}

// Removes the record, unless somebody is at the key, or it is in use again. Returns whether it
// went; *floor: raised to its epoch.
bool purge_record(const RecordName& name, TimestampTz before, int64_t* floor) {
  if (!try_lock_key_for_claim(name.hash)) {
    return false;
  }
  const StoredRecord record = read_record(name, Reading::locked);
  if (!may_purge(name, record, before) || find_renewer(name, read_lease(name)).known) {
    return false;
  }
  remove_content(name, record);
  if (!has_no_content(name)) {
    return false;  // without the record it would count
  }
  Relation table = open_table(relations().record, RowExclusiveLock);
  const bool removed = remove_row(table, record.row);
  CommandCounterIncrement();
  table_close(table, NoLock);
  if (removed) {
    remove_handover(name);
    remove_history(name);
    *floor = merged_floor(*floor, record.epoch);
  }
  return removed;
}

int64_t purge_deleted(std::string_view ns, TimestampTz before, int64_t* floor) {
  int64_t purged = 0;
  IndexScan scan(relations().record, &OwnTable::second);
  scan.equal(ns);
  scan.at_most_time(before);
  scan.begin(SnapshotSelf);
  while (purged < most_purged && scan.next()) {
    purged += purge_record(name_of(scan.row()), before, floor) ? 1 : 0;
  }
  scan.end();
  return purged;
}

// An index on the time of the release would cost every acquire and release a new index entry. Each
// key is checked before it is locked, because the lock stays even if the key does.
int64_t purge_released(std::string_view ns, TimestampTz before, int64_t most, int64_t* floor) {
  int64_t purged = 0;
  MemoryContext memory =
      AllocSetContextCreate(CurrentMemoryContext, "fence purge", ALLOCSET_SMALL_SIZES);
  IndexScan scan(relations().handover);
  scan.equal(ns);
  scan.begin(SnapshotSelf);
  while (purged < most && scan.next()) {
    MemoryContext outer = MemoryContextSwitchTo(memory);
    const StoredHandover stored = handover_of(scan.row());
    if (stored.handover.released && stored.at <= before) {
      const RecordName name = leading_name_of(scan.row());
      const bool due = may_purge(name, read_record(name, Reading::glance), before);
      purged += due && purge_record(name, before, floor) ? 1 : 0;
    }
    MemoryContextSwitchTo(outer);
    MemoryContextReset(memory);
  }
  scan.end();
  MemoryContextDelete(memory);
  return purged;
}

int64_t purge(std::string_view ns, TimestampTz before, int64_t* floor) {
  const int64_t deleted = purge_deleted(ns, before, floor);
  remove_expired_places(ns);
  return deleted + purge_released(ns, before, most_purged - deleted, floor);
}

// Each of them by an error, of whatever scope. Where the stored membership is none they end anyway.
void end_waits() {
  lock_home();
  Home home = home_now();
  if (home.fault == nullptr) {
    ++home.ended_waits;
    write_home(home);
  }
}

// Nobody else has anything uncommitted on the key, so all that does not count can go: under
// lower epochs it might count again.
void lower_epoch(const RecordName& name, int64_t epoch, StoredRecord* record) {
  if (find_holders(key_tag(name.hash), AccessExclusiveLock).count > 0 ||
      find_holders(many_tag(), AccessExclusiveLock).count > 0) {
    raise_busy();
  }
  const LogEnd end = find_log_end(name, *record);
  if (!remove_leftovers(name, *record).all) {
    raise_busy();
  }
  record->epoch = epoch;
  record->writer = nobody.writer;
  record->born = unfenced_epoch;
  record->trimmed = end.trimmed;
  record->tail_at_claim = end.last_ever();
  record->reset_last = end.last_ever();
  write_record(name, *record);
  remove_handover(name);  // its epoch can be claimed again
  remove_lease(name);
}

}  // namespace

// (namespace, older_than_ms)
FENCE_FUNCTION(fence_pg_purge) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  RecordName name;
  name.ns = arguments.ns();
  const int64_t older_than_ms = arguments.number(1, reasons::bad_age);
  check_may_administer();
  check_alone(name);
  check_home(name.ns);
  const std::string_view space = shard_space_of(name.ns);
  begin_own_transaction();
  note_ownership_change();
  if (!space.empty()) {
    lock_shared_key_for_claim(space_name(space));
  }
  lock_domain_for_claim();  // no lock of a key is waited for
  int64_t floor = -1;
  const int64_t purged = purge(name.ns, cutoff(older_than_ms), &floor);
  if (purged > 0) {
    lock_namespace_rules();
    NamespaceRule rule = namespace_rule(name.ns);
    if (shard_space_of(name.ns) != space) {
      raise_error(about(name, reasons::mode_changed));  // while the locks were waited for
    }
    rule.floor = merged_floor(rule.floor, floor);
    write_namespace_rule(name.ns, rule, space);
    if (!space.empty()) {
      mint_past_floor(name.ns, space, rule.floor);
    }
  }
  flush_with_this_transaction();
  if (is_scope_waited_for(name.ns)) {
    end_waits();
  }
  PG_RETURN_INT64(purged);
}

// (namespace, key, epoch)
FENCE_FUNCTION(fence_pg_reset) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  const RecordName name = arguments.record_name();
  const int64_t epoch = arguments.number(2, reasons::bad_epoch);
  check_may_administer();
  check_alone(name);
  check_home(name.ns);
  begin_own_transaction();
  note_ownership_change();
  const HistoryWriter history;
  lock_for_claim(name);
  StoredRecord record = read_record(name, Reading::locked);
  const int64_t before = record.epoch;
  const Reason* reason = judge_reset(record.ownership(), epoch);
  if (reason != nullptr) {
    raise_error(refusal_by(record, name, {epoch, {}}, *reason));
  }
  history.end(name, record, read_handover(name), Ending::depose);
  lower_epoch(name, epoch, &record);
  flush_with_this_transaction();
  log_reset(name.ns, name.key, before, epoch);
  PG_RETURN_INT64(before);
}

// fence_namespace_set: how the writes to a namespace are fenced.

namespace {

// What is to be set; space: empty where the namespace is to be bound to none.
struct WantedRule {
  NamespaceRule rule;
  std::string_view space;
  bool keeps_space = false;
};

WantedRule read_rule(const Arguments& arguments) {
  WantedRule wanted;
  if (arguments.is_null(1) || !parse_mode(bytes_of(arguments.datum(1)), &wanted.rule.mode)) {
    arguments.refuse(reasons::bad_mode);
  }
  if (arguments.is_null(2)) {
    arguments.refuse(reasons::bad_identical_repeat);
  }
  wanted.rule.identical_repeat = DatumGetBool(arguments.datum(2));
  wanted.keeps_space = !arguments.is_null(3) && bytes_of(arguments.datum(3)).empty();
  if (!arguments.is_null(3) && !wanted.keeps_space) {
    wanted.space = arguments.name(3, reasons::bad_space);
    wanted.rule.in_space = true;
  }
  return wanted;
}

void check_mode_fits(const Arguments& arguments, const WantedRule& wanted) {
  if (!wanted.space.empty() && wanted.rule.mode == Mode::unfenced) {
    arguments.refuse(reasons::unfenced_in_space);
  }
}

// Nobody claims, or protects a table, while this is held.
void bind(const RecordName& name, const WantedRule& wanted) {
  if (shard_space_of(name.ns) == wanted.space) {
    return;
  }
  if (!shard_space_of(name.ns).empty() && has_table_in_space(name.ns)) {
    raise_error(about(name, reasons::space_in_use));
  }
  if (wanted.rule.in_space) {
    mint_past_records(name.ns, wanted.space);
  }
}

}  // namespace

// (namespace, mode, identical_repeat, shard_space)
FENCE_FUNCTION(fence_pg_namespace_set) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  RecordName name;
  name.ns = arguments.ns();
  WantedRule wanted = read_rule(arguments);
  check_mode_fits(arguments, wanted);
  check_may_administer();
  check_alone(name);
  check_home(name.ns);
  SpaceRow space;
  if (wanted.rule.in_space && !read_space(wanted.space, &space)) {
    arguments.refuse(reasons::no_shard_space);
  }
  check_set_on_all_nodes();
  begin_own_transaction();
  note_ownership_change();
  if (wanted.rule.in_space) {
    lock_shared_key_for_claim(space_name(wanted.space));
    lock_domain_for_claim();
  }
  if (!wanted.keeps_space && shard_space_of(name.ns) != wanted.space) {
    hold_table_for(relations().protected_table.table, ShareLock, settings.commit_wait);
  }
  lock_namespace_rules();
  if (wanted.keeps_space) {
    wanted.space = shard_space_of(name.ns);
    check_mode_fits(arguments, wanted);
  }
  bind(name, wanted);
  wanted.rule.floor = namespace_rule(name.ns).floor;
  write_namespace_rule(name.ns, wanted.rule, wanted.space);
  flush_with_this_transaction();
  PG_RETURN_VOID();
}

// (policy). It also works in a copy, which may have no standbys yet.
FENCE_FUNCTION(fence_pg_policy_set) {
  check_not_doomed();
  const Arguments arguments(fcinfo);
  Policy policy = Policy::local;
  if (arguments.is_null(0) || !parse_policy(bytes_of(arguments.datum(0)), &policy)) {
    arguments.refuse(reasons::bad_policy);
  }
  check_may_administer();
  check_alone({});
  check_set_on_all_nodes();
  begin_own_transaction();
  note_policy_change(policy);
  begin_term();  // under the policy that the promotion found
  write_policy(policy);
  flush_with_this_transaction();
  PG_RETURN_VOID();
}

// What this is and how it stands: fence_version, fence_capabilities.

FENCE_FUNCTION(fence_pg_version) {
  static_cast<void>(fcinfo);
  PG_RETURN_DATUM(CStringGetTextDatum(FENCE_VERSION));
}

// It also answers for an older format, so that a client can tell why its calls are refused.
FENCE_FUNCTION(fence_pg_capabilities) {
  static_cast<void>(fcinfo);
  JsonResult json;
  json.put("{\"engine\":\"postgresql\",\"engine_version\":");
  json.put_name(GetConfigOption("server_version", false, false));
  json.put(",\"fence_version\":\"" FENCE_VERSION "\",\"format\":");
  const int format = stored_format();
  json.put_number_or_null(format);
  const Reason* away = format == served_format ? whereabouts().away : &reasons::old_format;
  json.put(",\"fencing\":");
  json.put(away == nullptr ? "true,\"reason\":null" : "false,\"reason\":");
  if (away != nullptr) {
    json.put_name(away->text);
  }
  json.put(",\"policy\":");
  if (format == served_format) {
    json.put_name(policy_name(under_quorum() ? Policy::quorum : Policy::local));
  } else {
    json.put("null");
  }
  json.put(",\"journal_mode\":null,\"grant_flushes\":null,\"authorizer\":null,\"defensive\":null");
  json.put(",\"edition\":\"extension\",\"lacks\":[]}");
  PG_RETURN_DATUM(json.as_jsonb());
}

}  // namespace fence
