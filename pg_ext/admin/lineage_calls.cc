// What an administrator says about the state: that it lives in this database from now
// on (fence_adopt, fence_declare_restore), or that a failover lost nothing (fence_lineage_accept).
#include "pg_ext/admin/adoption.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/protect/protected_table.h"
#include "pg_ext/state/failover.h"
#include "pg_ext/state/life.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/protection_store.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/state/subscription.h"
#include "pg_ext/state/term_store.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/row_writes.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "access/timeline.h"
#include "access/xlog.h"
#include "catalog/namespace.h"
#include "catalog/pg_class.h"
#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "tcop/utility.h"
#include "utils/inval.h"
#include "utils/uuid.h"
}

namespace fence {

namespace {

const Reason other_partitions = {
    Code::configuration,
    "log entries may be missing because the original database had %n entry partitions and this one "
    "has a different number",
    "restore into a new database with PGOPTIONS='-c fence.entry_partitions=%n'"};

// EXECUTE is the right to do it, as with the other calls of administrators.
void begin_call(const char* name) {
  check_not_doomed();
  PreventCommandIfReadOnly(name);
  PreventCommandDuringRecovery(name);
  PreventCommandIfParallelMode(name);
  check_alone(RecordName());
}

// Whoever inserts there, a restore above all, comes before it or after it.
Relation lock_lineage() {
  flush_with_this_transaction();
  return open_table(relations().lineage, ShareRowExclusiveLock);
}

void insert_lineage(Relation table, const LineageRow& row) {
  pg_uuid_t install;
  static_assert(sizeof install.data == sizeof row.identity.install, "a UUID has 16 bytes");
  std::memcpy(install.data, row.identity.install, sizeof install.data);
  Datum values[lineage_columns] = {
      Int64GetDatum(row.generation),
      UUIDPGetDatum(&install),
      Int64GetDatum(static_cast<int64_t>(row.identity.system_identifier)),
      ObjectIdGetDatum(row.identity.database),
      Int32GetDatum(static_cast<int32>(row.timeline)),
      Int32GetDatum(static_cast<int32>(row.accepted_from)),
      Int32GetDatum(count_entry_partitions())};
  bool nulls[lineage_columns] = {};
  nulls[lineage_columns - 2] = row.accepted_from == no_timeline;
  CacheInvalidateRelcache(table);
  insert_row(table, values, nulls);
}

// The rest of the call is a transaction that is flushed like a claim.
void add_row(Relation table, const LineageRow& row) {
  begin_own_transaction();
  insert_lineage(table, row);
}

// What must fire in every mode of session_replication_role.
constexpr const char* always_triggers[] = {"guard_rows", "guard_truncate"};

bool is_weak(Relation relation, const char* name) {
  const TriggerDesc* triggers = relation->trigdesc;
  for (int i = 0; triggers != nullptr && i < triggers->numtriggers; ++i) {
    const Trigger& trigger = triggers->triggers[i];
    if (strcmp(trigger.tgname, name) == 0) {
      return trigger.tgenabled != TRIGGER_FIRES_ALWAYS;
    }
  }
  return false;
}

// How many triggers were not ALWAYS, and are now. The lock is taken only where there is one.
int mend_triggers_of(Oid oid) {
  int mended = 0;
  for (const char* name : always_triggers) {
    Relation relation = relation_open(oid, AccessShareLock);
    const bool weak = is_weak(relation, name);
    relation_close(relation, AccessShareLock);
    if (weak) {
      relation = relation_open(oid, ShareRowExclusiveLock);
      compat::enable_trigger_always(relation, name, ShareRowExclusiveLock);
      relation_close(relation, NoLock);
      CommandCounterIncrement();
      ++mended;
    }
  }
  return mended;
}

List* find_relations(const char* schema, List* found) {
  Relation classes = table_open(RelationRelationId, AccessShareLock);
  ScanKeyData key;
  ScanKeyInit(&key, Anum_pg_class_relnamespace, BTEqualStrategyNumber, F_OIDEQ,
              ObjectIdGetDatum(get_namespace_oid(schema, false)));
  TableScanDesc scan = table_beginscan_catalog(classes, 1, &key);
  for (HeapTuple tuple = heap_getnext(scan, ForwardScanDirection); tuple != nullptr;
       tuple = heap_getnext(scan, ForwardScanDirection)) {
    const auto* one = reinterpret_cast<Form_pg_class>(GETSTRUCT(tuple));
    if (one->relhastriggers) {
      found = lappend_oid(found, one->oid);
    }
  }
  table_endscan(scan);
  table_close(classes, AccessShareLock);
  return found;
}

// P31: pg_restore --disable-triggers enables them again, but not ALWAYS.
void mend_triggers() {
  const List* all = find_relations("fence", find_relations("fence_internal", NIL));
  int mended = 0;
  for (int i = 0; i < list_length(all); ++i) {
    mended += mend_triggers_of(list_nth_oid(all, i));
  }
  const List* tables = list_protected();
  for (int i = 0; i < list_length(tables); ++i) {
    CHECK_FOR_INTERRUPTS();
    mended += mend_protection_triggers(list_nth_oid(tables, i));
  }
  if (mended > 0) {
    ereport(NOTICE, (errmsg_plural("set %d Fence trigger back to ENABLE ALWAYS",
                                   "set %d Fence triggers back to ENABLE ALWAYS", mended, mended)));
  }
}

// A dump names the partitions, and a restore goes on where it finds others. A table without any has
// got all entries (pg_dump --load-via-partition-root) or none.
void check_entries_arrived(const Lineage& lineage) {
  const int here = count_entry_partitions();
  const auto has_entries = [] {
    return find_current_row(
        relations().entry, [](IndexScan*) {}, [](TupleTableSlot*) {});
  };
  for (int i = 0; i < lineage.count; ++i) {
    const int there = lineage.rows[i].entry_partitions;
    if (there != 1 && there != here && (here != 1 || !has_entries())) {
      raise_error(about({}, other_partitions, there));
    }
  }
}

// The number of the term before this one.
uint32_t parent_of(const Term& term) {
  if (term.cause == Term::Cause::copy) {
    return term_number(term.site.timeline, term.copies - 1);
  }
  List* history = readTimeLineHistory(static_cast<TimeLineID>(term.site.timeline));  // newest first
  if (list_length(history) < 2) {
    raise_error(reasons::parent_unknown, term.site.timeline);
  }
  return term_number(static_cast<const TimeLineHistoryEntry*>(list_nth(history, 1))->tli,
                     term.copies);
}

// Returns the generation that is in force. declared: it is a copy, whatever Fence can see.
int64_t adopt(bool declared) {
  check_subscription_complete();  // first: a worker that copies a table holds the lock below
  Relation table = lock_lineage();
  mend_triggers();
  if (whereabouts().installs != 1) {
    renew_install();
  }
  const Whereabouts& here = whereabouts();
  check_entries_arrived(here.lineage);
  int64_t generation = here.lineage.generation;
  if (here.away == nullptr && !declared) {
    ereport(NOTICE, (errmsg("this database is the original or has already been adopted")));
  } else {
    LineageRow row;
    row.generation = ++generation;
    row.identity = here.own;
    row.timeline = here.term;
    add_row(table, row);
    access_term(generation, TermAccess::begin);
    end_incarnation();  // a reader of the copy may have started the lease clock
  }
  adopt_protections();
  table_close(table, NoLock);
  return generation;
}

}  // namespace

void restart_lineage() {
  if (whereabouts().away == nullptr && !may_have_lost_commits() &&
      begin_term().cause == Term::Cause::install) {
    return;
  }
  Relation table = lock_lineage();
  mend_triggers();
  renew_install();
  RowWriter rows(relations().lineage);
  for_each_row(relations().lineage, [&](TupleTableSlot* row) { rows.remove(row->tts_tid); });
  rows.end();
  LineageRow first;
  first.generation = 1;
  first.timeline = term_number(restart_term(first.generation));
  first.identity = whereabouts().own;
  insert_lineage(table, first);
  check_home({});
  adopt_protections();
  table_close(table, NoLock);
}

FENCE_FUNCTION(fence_pg_adopt) {
  static_cast<void>(fcinfo);
  begin_call("fence_adopt()");
  PG_RETURN_INT64(adopt(false));
}

FENCE_FUNCTION(fence_pg_declare_restore) {
  static_cast<void>(fcinfo);
  begin_call("fence_declare_restore()");
  PG_RETURN_INT64(adopt(true));
}

// () -> the generation, which stays the same
FENCE_FUNCTION(fence_pg_lineage_accept) {
  static_cast<void>(fcinfo);
  begin_call("fence_lineage_accept()");
  Relation table = lock_lineage();
  check_home({});
  const Whereabouts& here = whereabouts();
  LineageRow row;
  row.generation = here.lineage.generation;
  row.identity = here.own;
  row.timeline = here.term;
  if (knows_timeline(here.lineage, row.timeline)) {
    ereport(NOTICE, (errmsg("timeline %u is the original or has already been accepted",
                            GetWALInsertionTimeLine())));
    CacheInvalidateRelcache(table);  // the wait after an adoption ends
  } else {
    // Only the last promotion is accepted. An earlier one may have lost claims, and needs its own
    // call.
    row.accepted_from = parent_of(access_term(row.generation, TermAccess::read));
    add_row(table, row);
  }
  access_term(row.generation, TermAccess::accept);
  table_close(table, NoLock);
  PG_RETURN_INT64(row.generation);
}

}  // namespace fence
