#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/base/json.h"
#include "pg_ext/base/server.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/protect/protected_table.h"
#include "pg_ext/state/subscription.h"
#include "pg_ext/table/owner_rights.h"
#include "pg_ext/table/relations.h"

extern "C" {
#include "catalog/dependency.h"
#include "catalog/namespace.h"
#include "catalog/pg_inherits.h"
#include "catalog/pg_proc.h"
#include "catalog/pg_trigger.h"
#include "commands/trigger.h"
#include "nodes/makefuncs.h"
#include "nodes/parsenodes.h"
#include "storage/lmgr.h"
#include "utils/lsyscache.h"
#include "utils/partcache.h"
#include "utils/syscache.h"
}

namespace fence {

namespace {

struct TriggerShape {
  const char* name;
  const char* function;  // of schema fence_internal
  int16 type;
};

constexpr TriggerShape rows = {"fence_rows", "check_row",
                               TRIGGER_TYPE_ROW | TRIGGER_TYPE_AFTER | TRIGGER_TYPE_INSERT |
                                   TRIGGER_TYPE_UPDATE | TRIGGER_TYPE_DELETE};
constexpr TriggerShape truncates = {"fence_truncate", "refuse_truncate",
                                    TRIGGER_TYPE_BEFORE | TRIGGER_TYPE_TRUNCATE};

// Not by name resolution, which needs USAGE on the schema.
Oid function_of(const TriggerShape& shape) {
  return GetSysCacheOid3(PROCNAMEARGSNSP, Anum_pg_proc_oid, CStringGetDatum(shape.function),
                         PointerGetDatum(buildoidvector(nullptr, 0)),
                         ObjectIdGetDatum(get_namespace_oid("fence_internal", false)));
}

// A role that was only granted TRIGGER on the table can put another trigger in the place of one by
// CREATE OR REPLACE, except of a constraint trigger. That one is always AFTER a row.
bool is_constraint(const TriggerShape& shape) { return TRIGGER_FOR_ROW(shape.type); }

// The argument of fence_rows. It is not read when the trigger fires: it lets fence_install()
// rebuild the registry in a schema-only copy, and fence_doctor see what a migration asked for.
char* definition_of(const Protection& protection) {
  JsonResult json;
  json.put("{\"namespace\":");
  json.put_name(protection.ns);
  json.put(",\"key_columns\":[");
  for (int i = 0; i < protection.columns; ++i) {
    json.next_element();
    json.put_name(NameStr(protection.column[i]));
  }
  json.put("],\"key\":");
  if (protection.key.empty()) {
    json.put("null");
  } else {
    json.put_name(protection.key);
  }
  json.put(",\"by\":");
  json.put_name(authority_name(protection.authority));
  json.put(",\"subscriber\":");
  json.put_name(subscriber_name(protection.subscriber));
  json.put("}");
  return DatumGetCString(DirectFunctionCall1(jsonb_out, json.as_jsonb()));
}

// The argument of the root's fence_truncate, for the same purpose; empty for the defaults. Unlike
// the constraint trigger, this one can be replaced without blocking readers.
const char* definition_of(const ProtectionSettings& settings) {
  if (!settings.lists_columns && settings.inserts == Inserts::owner) {
    return "";
  }
  JsonResult json;
  json.put("{\"inserts\":");
  json.put_name(inserts_name(settings.inserts));
  if (settings.lists_columns) {
    json.put(",\"columns\":[");
    for (int i = 0; i < settings.columns; ++i) {
      json.next_element();
      json.put_name(settings.column[i]);
    }
    json.put("]");
  }
  json.put("}");
  return DatumGetCString(DirectFunctionCall1(jsonb_out, json.as_jsonb()));
}

// What a table has of that name. as_made: it does what it should whenever it fires.
struct Found {
  Oid trigger = InvalidOid;
  bool is_ours = false;
  bool as_made = false;
  bool always = false;
  bool disabled = false;
  const char* definition = "";
};

Found find(Oid oid, const TriggerShape& shape) {
  Found found;
  Relation table = table_open(oid, NoLock);
  const TriggerDesc* triggers = table->trigdesc;
  for (int i = 0; triggers != nullptr && i < triggers->numtriggers; ++i) {
    const Trigger& one = triggers->triggers[i];
    if (strcmp(one.tgname, shape.name) == 0) {
      found.trigger = one.tgoid;
      found.is_ours = one.tgfoid == function_of(shape);
      found.as_made = found.is_ours && one.tgtype == shape.type && one.tgqual == nullptr &&
                      one.tgnattr == 0 && one.tgnargs <= 1 && !one.tgdeferrable &&
                      OidIsValid(one.tgconstraint) == is_constraint(shape);
      found.always = one.tgenabled == TRIGGER_FIRES_ALWAYS;
      found.disabled = one.tgenabled == TRIGGER_DISABLED;
      found.definition = one.tgnargs == 1 ? pstrdup(one.tgargs[0]) : "";
    }
  }
  table_close(table, NoLock);
  return found;
}

// As CREATE TRIGGER would, with the rights of Fence's owner: the function is nobody else's. Not
// by a statement: event triggers would see a table that is half protected. On a partitioned
// table the server makes those of the partitions.
void create(Oid table, const TriggerShape& shape, const char* definition = "") {
  auto* statement = makeNode(CreateTrigStmt);
  statement->replace = !is_constraint(shape);
  statement->trigname = pstrdup(shape.name);
  statement->args = *definition == '\0' ? NIL : list_make1(makeString(pstrdup(definition)));
  statement->isconstraint = is_constraint(shape);
  statement->row = TRIGGER_FOR_ROW(shape.type);
  statement->timing = shape.type & TRIGGER_TYPE_TIMING_MASK;
  statement->events = shape.type & TRIGGER_TYPE_EVENT_MASK;
  CreateTriggerFiringOn(
      statement, nullptr, table, InvalidOid, InvalidOid, InvalidOid, function_of(shape), InvalidOid,
      nullptr, false, false,
      layer(Layer::always_trigger) ? TRIGGER_FIRES_ALWAYS : TRIGGER_FIRES_ON_ORIGIN);
  CommandCounterIncrement();
}

// Changing the triggers of a partitioned table loads its partition key, which calls the immutable
// functions in the key's expressions. So the keys are loaded first, as each table's owner. While a
// table is open, the server keeps its key, and those functions cannot add a partition to it.
template <typename Work>
void as_owner_of_fence_on(const List* tree, Work work) {
  List* partitioned = NIL;
  for (int i = 0; i < list_length(tree); ++i) {
    if (get_rel_relkind(list_nth_oid(tree, i)) == RELKIND_PARTITIONED_TABLE) {
      partitioned = lappend(partitioned, table_open(list_nth_oid(tree, i), NoLock));
    }
  }
  for (int i = 0; i < list_length(partitioned) && layer(Layer::users_code); ++i) {
    auto* table = static_cast<Relation>(list_nth(partitioned, i));
    as_owner_of(table, [&] { RelationGetPartitionKey(table); });
  }
  as_owner_of_fence(work);
  for (int i = 0; i < list_length(partitioned); ++i) {
    table_close(static_cast<Relation>(list_nth(partitioned, i)), NoLock);
  }
  list_free(partitioned);
}

void drop(Oid trigger) {
  const ObjectAddress address = {TriggerRelationId, trigger, 0};
  performDeletion(&address, DROP_RESTRICT, PERFORM_DELETION_INTERNAL);
  CommandCounterIncrement();
}

void drop_if_there(Oid table, const TriggerShape& shape) {
  const Found found = find(table, shape);
  if (OidIsValid(found.trigger)) {
    drop(found.trigger);
  }
}

void enable(Oid oid, const TriggerShape& shape) {
  Relation table = table_open(oid, NoLock);
  compat::enable_trigger_always(table, shape.name, ShareRowExclusiveLock);
  table_close(table, NoLock);
  CommandCounterIncrement();
}

int count_weak(const List* tree, const TriggerShape& shape) {
  int weak = 0;
  for (int i = 0; i < list_length(tree); ++i) {
    CHECK_FOR_INTERRUPTS();
    const Found found = find(list_nth_oid(tree, i), shape);
    weak += found.as_made && found.always ? 0 : 1;
  }
  return weak;
}

bool is_defined_as(Oid table, const Protection& protection) {
  return strcmp(find(table, rows).definition, definition_of(protection)) == 0;
}

// The server's own partition of a trigger goes with that of the root only.
void make_rows(const List* tree, const Protection& protection) {
  bool all_made = is_defined_as(list_nth_oid(tree, 0), protection);
  for (int i = 0; i < list_length(tree); ++i) {
    CHECK_FOR_INTERRUPTS();
    all_made = all_made && find(list_nth_oid(tree, i), rows).as_made;
  }
  for (int i = 0; i < list_length(tree); ++i) {
    CHECK_FOR_INTERRUPTS();
    const Oid table = list_nth_oid(tree, i);
    if (!all_made) {
      drop_if_there(table, rows);
    } else if (!find(table, rows).always) {
      enable(table, rows);
    }
  }
  if (!all_made) {
    create(list_nth_oid(tree, 0), rows, definition_of(protection));
  }
}

void make_truncate(Oid table, bool is_root) {
  const Found found = find(table, truncates);
  if (!found.as_made || (!is_root && *found.definition != '\0')) {
    drop_if_there(table, truncates);
    create(table, truncates);
  } else if (!found.always) {
    enable(table, truncates);
  }
}

bool is_less_than_always(const Found& found) {
  return OidIsValid(found.trigger) && !found.always && !found.disabled;
}

bool is_incomplete(Oid table, bool restore) {
  const Found found = find(table, truncates);
  return get_rel_relkind(table) != RELKIND_FOREIGN_TABLE &&
         (!OidIsValid(found.trigger) ||
          (restore && (is_less_than_always(found) || is_less_than_always(find(table, rows)))));
}

void complete(Oid table, bool restore) {
  for (const TriggerShape* shape : {&rows, &truncates}) {
    const Found found = find(table, *shape);
    if (restore && is_less_than_always(found)) {
      enable(table, *shape);
    } else if (shape == &truncates && !OidIsValid(found.trigger)) {
      create(table, *shape);
    }
  }
}

// Locks tables of root's tree by the rule in core/protect/protection.h. The SQL edition's
// run_in_tries does the same.
void lock_in_tries(Oid root, const List* tables, bool with_children, LOCKMODE lock) {
  const int64_t began = monotonic_ms();
  for (int tries = 0; tables != NIL; ++tries) {
    const bool is_long = tries % table_long_try_every == 0;
    if (try_hold_tables_for(tables, with_children, lock,
                            is_long ? table_long_try_ms : table_short_try_ms)) {
      return;
    }
    // If both timeouts were pending, the server has reported only that of the lock.
    if (StatementTimeout > 0 && monotonic_ms() - began > StatementTimeout) {
      ereport(ERROR, (errcode(ERRCODE_QUERY_CANCELED),
                      errmsg("canceling statement due to statement timeout")));
    }
    if (is_long) {
      ereport(WARNING,
              (errmsg("fence is still waiting for the transactions that use table %s; set "
                      "lock_timeout to limit the wait",
                      DatumGetCString(DirectFunctionCall1(regclassout, ObjectIdGetDatum(root))))));
    }
    DirectFunctionCall1(pg_sleep, Float8GetDatum(table_pause_ms / 1000.0));
  }
}

}  // namespace

List* lock_tree(Oid table, LOCKMODE lock) {
  lock_in_tries(table, lappend_oid(NIL, table), true, lock);
  return SearchSysCacheExists1(RELOID, ObjectIdGetDatum(table))
             ? find_all_inheritors(table, lock, nullptr)
             : NIL;
}

// A trigger that is missing or modified is left for fence_doctor to report.
void declare_settings(Oid table, const ProtectionSettings& settings) {
  const Found found = find(table, truncates);
  const char* definition = definition_of(settings);
  if (found.as_made && strcmp(found.definition, definition) != 0) {
    lock_in_tries(table, lappend_oid(NIL, table), false, ShareRowExclusiveLock);
    as_owner_of_fence([&] { create(table, truncates, definition); });
  }
}

const char* find_foreign_trigger(const List* tree) {
  for (int i = 0; i < list_length(tree); ++i) {
    CHECK_FOR_INTERRUPTS();
    for (const TriggerShape* shape : {&rows, &truncates}) {
      const Found found = find(list_nth_oid(tree, i), *shape);
      if (OidIsValid(found.trigger) && !found.is_ours) {
        return shape->name;
      }
    }
  }
  return nullptr;
}

void make_protection_triggers(const List* tree, const Protection& protection) {
  as_owner_of_fence_on(tree, [&] {
    make_rows(tree, protection);
    for (int i = 0; i < list_length(tree); ++i) {
      CHECK_FOR_INTERRUPTS();
      make_truncate(list_nth_oid(tree, i), i == 0);
    }
  });
  declare_settings(list_nth_oid(tree, 0), protection.settings);
}

int mend_protection_triggers(Oid table) {
  LockRelationOid(table, AccessShareLock);  // find_all_inheritors() locks only the children
  if (!SearchSysCacheExists1(RELOID, ObjectIdGetDatum(table))) {
    return 0;  // it was dropped
  }
  const List* tree = find_all_inheritors(table, AccessShareLock, nullptr);
  const int weak = count_weak(tree, rows) + count_weak(tree, truncates);
  Protection protection;
  read_protection(table, &protection);
  // A subscriber's registry is the publisher's, and newer than its triggers. Elsewhere, other
  // arguments are a migration's, which fence_doctor reports. The triggers of 0.1.0 have none.
  const bool subscribed = is_subscribed(relations().protected_table.table);
  if (weak > 0 ||
      (subscribed ? !is_defined_as(table, protection) : *find(table, rows).definition == '\0')) {
    make_protection_triggers(lock_tree(table, AccessExclusiveLock), protection);
  } else if (subscribed) {
    declare_settings(table, protection.settings);
  }
  return weak;
}

void complete_protection_triggers(Oid table, bool restore) {
  LockRelationOid(table, AccessShareLock);
  const List* tree = find_all_inheritors(table, AccessShareLock, nullptr);
  // Only a new trigger gets the settings. Overwriting others would silently undo a migration.
  const bool was_missing = !OidIsValid(find(table, truncates).trigger);
  List* incomplete = NIL;
  for (int i = 0; i < list_length(tree); ++i) {
    CHECK_FOR_INTERRUPTS();
    if (is_incomplete(list_nth_oid(tree, i), restore)) {
      incomplete = lappend_oid(incomplete, list_nth_oid(tree, i));
    }
  }
  lock_in_tries(table, incomplete, false, ShareRowExclusiveLock);
  as_owner_of_fence_on(tree, [&] {
    for (int i = 0; i < list_length(incomplete); ++i) {
      CHECK_FOR_INTERRUPTS();
      complete(list_nth_oid(incomplete, i), restore);
    }
  });
  Protection protection;
  read_protection(table, &protection);
  if (was_missing && protection.exists) {
    declare_settings(table, protection.settings);
  }
}

void drop_protection_triggers(const List* tree) {
  as_owner_of_fence([&] {
    for (int i = 0; i < list_length(tree); ++i) {
      CHECK_FOR_INTERRUPTS();
      drop_if_there(list_nth_oid(tree, i), rows);
      drop_if_there(list_nth_oid(tree, i), truncates);
    }
  });
}

}  // namespace fence
