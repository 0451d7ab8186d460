#include "pg_ext/state/subscription.h"

#include <initializer_list>

#include "pg_ext/call/arguments.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/protection_store.h"
#include "pg_ext/table/row_writes.h"

extern "C" {
#include "catalog/pg_subscription_rel.h"
#include "replication/logicalworker.h"
#include "replication/worker_internal.h"
#include "storage/lmgr.h"
#include "utils/datum.h"
}

namespace fence {

namespace {

const Reason not_a_mirror = {
    Code::not_asserted,
    "cannot apply replicated changes to Fence's tables because they are in use in this database",
    "stop the publisher's writers and drop the subscription if you have called fence_adopt(); to "
    "replicate only your own tables, remove schema fence_internal from the publication"};
const Reason binary_mode = {
    Code::configuration,
    "cannot replicate Fence's tables in binary mode, which would copy the OIDs of tables and roles",
    "run ALTER SUBSCRIPTION ... SET (binary = false)"};
const Reason still_copying = {Code::configuration, "subscription has not finished copying %f",
                              "wait until pg_subscription_rel shows state r for every table"};
const Reason not_published = {
    Code::configuration, "subscription includes some of Fence's tables, but not %f",
    "publish the whole schema fence_internal, then run ALTER SUBSCRIPTION ... REFRESH PUBLICATION"};

// The first subscribed table for which `wanted` is true, or InvalidOid.
template <typename Wanted>
Oid find_subscribed(Wanted wanted) {
  Oid found = InvalidOid;
  Relation catalog = table_open(SubscriptionRelRelationId, AccessShareLock);
  TableScanDesc scan = table_beginscan_catalog(catalog, 0, nullptr);
  while (!OidIsValid(found)) {
    HeapTuple tuple = heap_getnext(scan, ForwardScanDirection);
    if (tuple == nullptr) {
      break;
    }
    const auto* row = reinterpret_cast<Form_pg_subscription_rel>(GETSTRUCT(tuple));
    found = wanted(*row) ? row->srrelid : InvalidOid;
  }
  table_endscan(scan);
  table_close(catalog, AccessShareLock);
  return found;
}

[[noreturn]] void refuse_adoption(const Reason& reason, Oid table) {
  Refusal refusal = about({}, reason);
  refusal.fault = qualified_name(table);
  raise_error(refusal);
}

bool is_one_of(const OwnTable* own, std::initializer_list<const OwnTable*> tables) {
  for (const OwnTable* table : tables) {
    if (own == table) {
      return true;
    }
  }
  return false;
}

// By role, namespace and may_write. The namespace may be NULL, and each database has its own ids.
bool find_same_grant(TupleTableSlot* row, TupleTableSlot* old) {
  bool found = false;
  for_each_row(relations().access, [&](TupleTableSlot* one) {
    slot_getallattrs(one);
    bool same = true;
    for (int i = 0; same && i < access_columns; ++i) {
      const FormData_pg_attribute* column = TupleDescAttr(one->tts_tupleDescriptor, i);
      same = one->tts_isnull[i] || row->tts_isnull[i]
                 ? one->tts_isnull[i] == row->tts_isnull[i]
                 : datum_image_eq(one->tts_values[i], row->tts_values[i], column->attbyval,
                                  column->attlen);
    }
    if (same) {
      old->tts_tid = one->tts_tid;
      found = true;
    }
  });
  return found;
}

bool find_same_key(const OwnTable& own, Relation table, TupleTableSlot* row, TupleTableSlot* old) {
  if (&own == &relations().home) {  // it has one row, whatever the name
    return find_current_row(
        own, [](IndexScan*) {}, [&](TupleTableSlot* found) { old->tts_tid = found->tts_tid; });
  }
  slot_getallattrs(row);
  return &own == &relations().access ? find_same_grant(row, old)
                                     : compat::lock_row_with_key(table, own.key, row, old);
}

// A subscriber whose schema was made by the application's migrations has set-up rows of its own.
// The publisher's replace them, and the handovers that its upgrade has written. In the other tables
// a conflict is real, and stops the worker.
void remove_own_set_up(const OwnTable* own, const TriggerData* trigger) {
  const Relations& all = relations();
  if (!is_one_of(
          own, {&all.ns, &all.access, &all.protected_table, &all.shard_space, &all.shard, &all.home,
                &all.external_scope, &all.policy, &all.handover, &all.protected_setting})) {
    return;
  }
  TupleTableSlot* old = table_slot_create(trigger->tg_relation, nullptr);
  if (find_same_key(*own, trigger->tg_relation, trigger->tg_trigslot, old)) {
    RowWriter table(*own);
    table.remove(old->tts_tid);
    table.end();
  }
  ExecDropSingleTupleTableSlot(old);
}

}  // namespace

bool is_subscribed(Oid table) {
  return OidIsValid(find_subscribed([&](const auto& row) { return row.srrelid == table; }));
}

bool is_mirroring() {
  if (!IsLogicalWorker()) {
    return false;
  }
  LockRelationOid(relations().lineage.table, RowExclusiveLock);  // fence_adopt() waits for it
  const Whereabouts& here = whereabouts();
  return here.subscribed && (here.away != nullptr || !layer(Layer::adopted_subscriber));
}

bool admit_replicated(const TriggerData* trigger) {
  const Relations& all = relations();
  const OwnTable* own = find_own_table(RelationGetRelid(trigger->tg_relation));
  if (own == &all.install || own == &all.term) {
    return false;  // they tell the two databases apart
  }
  if (!is_mirroring()) {
    raise_error(not_a_mirror);
  }
  if (MySubscription->binary &&
      is_one_of(own, {&all.lineage, &all.protected_table, &all.protected_setting, &all.access})) {
    raise_error(binary_mode);
  }
  if (!TRIGGER_FIRED_BY_INSERT(trigger->tg_event)) {
    return true;
  }
  if (is_one_of(own, {&all.protected_table, &all.protected_setting}) &&
      is_of_dropped_table(*own, trigger->tg_trigslot)) {
    return false;
  }
  remove_own_set_up(own, trigger);
  return true;
}

void check_subscription_complete() {
  const Whereabouts& here = whereabouts();
  if (!here.subscribed || here.away == nullptr) {
    return;
  }
  const Relations& all = relations();
  for (const OwnTable* own :
       {&all.entry, &all.trim_mark, &all.value, &all.ns, &all.lineage, &all.shard_space, &all.shard,
        &all.executor, &all.home, &all.incarnation, &all.external_scope, &all.token_floor}) {
    // Partitions may be published in place of their table; fence_adopt() counts those itself.
    if (own->spread == Spread::none && !is_subscribed(own->table)) {
      refuse_adoption(not_published, own->table);
    }
  }
  const Oid behind =
      find_subscribed([](const auto& row) { return row.srsubstate != SUBREL_STATE_READY; });
  if (OidIsValid(behind)) {
    refuse_adoption(still_copying, behind);
  }
}

}  // namespace fence
