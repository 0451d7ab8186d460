// fence_protect and fence_unprotect: whose a table's rows are, from the next statement on.
#include "core/base/argument.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/call/json_argument.h"
#include "pg_ext/protect/protected_table.h"
#include "pg_ext/protect/table_argument.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/state/protection_store.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "catalog/catalog.h"
#include "catalog/pg_inherits.h"
#include "commands/tablecmds.h"
#include "commands/trigger.h"
#include "storage/lmgr.h"
}

namespace fence {

// Which tables can be protected (spec 2.2, fence_protect).

namespace {

[[noreturn]] void refuse(const char* why) {
  Refusal refusal;
  refusal.reason = &reasons::cannot_protect;
  refusal.fault = why;
  raise_error(refusal);
}

bool is_partitioned(Relation table) { return table->rd_rel->relkind == RELKIND_PARTITIONED_TABLE; }

void check_kind(Relation table) {
  switch (table->rd_rel->relkind) {
    case RELKIND_RELATION:
    case RELKIND_PARTITIONED_TABLE:
      return;
    case RELKIND_FOREIGN_TABLE:
      refuse("it is a foreign table, whose rows can be written without Fence's checks");
    case RELKIND_VIEW:
    case RELKIND_MATVIEW:
      refuse("it is a view (protect its base tables instead)");
    default:
      refuse("it is not a table");
  }
}

void check_persistence(Relation table) {
  if (table->rd_rel->relpersistence == RELPERSISTENCE_TEMP) {
    refuse("it is a temporary table, which other sessions cannot write");
  }
  if (table->rd_rel->relpersistence != RELPERSISTENCE_PERMANENT) {
    refuse("it is unlogged, so a crash would empty it");
  }
}

// A row is written to a plain child with no trigger of the parent's being asked.
void check_relatives(Relation table) {
  const Oid oid = RelationGetRelid(table);
  if (table->rd_rel->relispartition) {
    refuse("it is a partition (protect the partitioned table instead)");
  }
  if (has_superclass(oid)) {
    refuse("it inherits from another table");
  }
  if (!is_partitioned(table) && find_inheritance_children(oid, NoLock) != NIL) {
    refuse("other tables inherit from it");
  }
}

void check_owner_of_rows(Relation table) {
  if (IsSystemRelation(table) || find_own_table(RelationGetRelid(table)) != nullptr) {
    refuse("it is a system table or one of Fence's tables");
  }
  if (is_distributed(RelationGetRelid(table))) {
    refuse("it is distributed by Citus");
  }
}

// What was protected before it became a partition keeps its own settings, and would lose its
// triggers with those of the table.
void check_own_protection(Relation part, Relation table) {
  Protection own;
  read_protection(RelationGetRelid(part), &own);
  if (own.exists && RelationGetRelid(part) != RelationGetRelid(table)) {
    refuse(psprintf(
        "its partition %s is protected separately (call fence_unprotect for the partition first)",
        quote_identifier(RelationGetRelationName(part))));
  }
}

void respell_column(Relation table, Protection* protection, int i) {
  NameData* name = &protection->column[i];
  namestrcpy(name, spelled_column(table, pstrdup(NameStr(*name))));
  for (int j = 0; j < i; ++j) {
    if (strcmp(NameStr(*name), NameStr(protection->column[j])) == 0) {
      ListFault fault;
      Refusal refusal = fault.of_element(lists::key_columns, i, "is a duplicate");
      refusal.ns = protection->ns;
      raise_error(refusal);
    }
  }
}

void check_columns(Relation table, Protection* protection) {
  for (int i = 0; i < protection->columns; ++i) {
    respell_column(table, protection, i);
    const char* name = NameStr(protection->column[i]);
    const AttrNumber attribute = find_column(table, name);
    if (attribute == InvalidAttrNumber) {
      refuse(psprintf("column %s does not exist", quote_identifier(name)));
    }
    const char* fault = judge_key_column(table, attribute);
    if (fault != nullptr) {
      refuse(psprintf("key column %s %s", quote_identifier(name), fault));
    }
    protection->attribute[i] = attribute;
  }
}

}  // namespace

// ZF012, with the reason, where rows of the table could be changed with no trigger being asked, or
// be lost in a crash; or where its key columns say nobody's name. Fills in the columns'
// numbers. tree: the table and all its partitions, locked.
void check_can_protect(Relation table, const List* tree, Protection* protection) {
  check_kind(table);
  check_persistence(table);
  check_owner_of_rows(table);
  check_relatives(table);
  for (int i = 0; i < list_length(tree); ++i) {
    CHECK_FOR_INTERRUPTS();
    Relation part = table_open(list_nth_oid(tree, i), NoLock);
    if (part->rd_rel->relkind == RELKIND_FOREIGN_TABLE) {
      refuse("one of its partitions is a foreign table");
    }
    check_persistence(part);
    check_own_protection(part, table);
    table_close(part, NoLock);
  }
  check_columns(table, protection);
  // Of a table that is protected already, somebody has replaced Fence's own.
  const char* trigger = protection->exists ? nullptr : find_foreign_trigger(tree);
  if (trigger != nullptr) {
    refuse(psprintf("it already has a trigger named %s that was not created by Fence", trigger));
  }
}

namespace {

// A JSON array of different names.
void read_key_columns(const Arguments& arguments, int argument, Protection* wanted) {
  const auto take = [&](const JsonElement& element, std::string_view* name) {
    Taken taken = take_name(element, name);
    if (taken.fault != nullptr || name->size() >= NAMEDATALEN) {
      return name->size() >= NAMEDATALEN ? Taken{"is longer than 63 bytes"} : taken;
    }
    NameData* column = &wanted->column[wanted->columns];
    std::memset(column, 0, sizeof *column);
    std::memcpy(column->data, name->data(), name->size());
    for (int i = 0; i < wanted->columns; ++i) {
      if (strcmp(column->data, wanted->column[i].data) == 0) {
        taken.fault = "is a duplicate";
      }
    }
    return taken;
  };
  JsonList(arguments, argument, lists::key_columns).read<std::string_view>(take, &wanted->columns);
}

// (namespace, key_columns, key, by, subscriber)
Protection read_wanted(Arguments* arguments) {
  Protection wanted;
  wanted.ns = arguments->ns();
  read_key_columns(*arguments, 1, &wanted);
  const bool constant = !arguments->is_null(2);
  if (constant) {
    wanted.key = arguments->key(2, reasons::bad_constant_key);
  }
  const Reason* reason = judge_key_choice(constant, wanted.columns);
  if (reason != nullptr) {
    arguments->refuse(*reason);
  }
  if (arguments->is_null(3) || !parse_authority(bytes_of(arguments->datum(3)), &wanted.authority)) {
    arguments->refuse(reasons::bad_authority);
  }
  if (arguments->is_null(4) ||
      !parse_subscriber(bytes_of(arguments->datum(4)), &wanted.subscriber)) {
    arguments->refuse(reasons::bad_subscriber);
  }
  return wanted;
}

// Who binds namespaces waits for the lock of the registry, so the binding stays to the end of the
// transaction. That of the rules would stop every commit meanwhile.
void check_has_space(Oid table, const Protection& wanted) {
  LockRelationOid(relations().protected_table.table, RowExclusiveLock);
  if (wanted.authority == Authority::shard && !namespace_rule(wanted.ns).in_space) {
    Refusal refusal = about({wanted.ns, {}}, reasons::no_space_of_table);
    refusal.fault = get_rel_name(table);
    raise_error(refusal);
  }
}

// Creating triggers blocks only writers. Dropping one needs the strongest lock, which must come
// first, because upgrading a weaker one could deadlock.
LOCKMODE lock_for_protect(Oid table) {
  return OidIsValid(get_trigger_oid(table, "fence_rows", true)) ? AccessExclusiveLock
                                                                : ShareRowExclusiveLock;
}

void check_not_in_use(const List* tree, const char* call) {
  for (int i = 0; i < list_length(tree); ++i) {
    CHECK_FOR_INTERRUPTS();
    Relation table = table_open(list_nth_oid(tree, i), NoLock);
    CheckTableNotInUse(table, call);
    table_close(table, NoLock);
  }
}

// Without a lock, the second of two sessions that remove its row would fail with an internal error.
void lock_dropped(Oid table) { LockRelationOid(table, ExclusiveLock); }

// A tool that resets a database drops the tables and replays the migrations.
void replace_dropped(Oid table) {
  const List* dropped = list_dropped_namesakes(table);
  for (int i = 0; i < list_length(dropped); ++i) {
    lock_dropped(list_nth_oid(dropped, i));
    Protection protection;
    read_protection(list_nth_oid(dropped, i), &protection);
    if (protection.exists) {
      remove_protection(protection);
    }
  }
}

}  // namespace

// (relation, namespace, key_columns, key, by, subscriber)
FENCE_FUNCTION(fence_pg_protect) {
  check_not_doomed();
  const Oid table = relation_argument(Arguments(fcinfo));
  Arguments arguments(fcinfo->args + 1, fcinfo->nargs - 1);
  Protection wanted = read_wanted(&arguments);
  check_may_administer();
  check_home(wanted.ns);
  const List* tree = lock_own_tree(table, lock_for_protect(table));
  Protection before;
  read_protection(table, &before);
  wanted.exists = before.exists;
  wanted.row = before.row;
  wanted.settings = before.settings;
  Relation relation = relation_open(table, NoLock);
  check_can_protect(relation, tree, &wanted);
  check_has_space(table, wanted);
  relation_close(relation, NoLock);
  check_not_in_use(tree, "fence_protect");
  make_protection_triggers(tree, wanted);
  write_protection(table, wanted);
  replace_dropped(table);
  flush_with_this_transaction();
  PG_RETURN_VOID();
}

// (relation); also of a table that was dropped meanwhile, by its number.
FENCE_FUNCTION(fence_pg_unprotect) {
  check_not_doomed();
  const Oid table = relation_argument(Arguments(fcinfo));
  check_may_administer();
  const bool there = relation_exists(table);
  const List* tree = NIL;
  if (there) {
    tree = lock_own_tree(table, AccessExclusiveLock);
    check_not_in_use(tree, "fence_unprotect");
  } else {
    lock_dropped(table);
  }
  Protection protection;
  read_protection(table, &protection);
  if (!protection.exists) {
    Refusal refusal = about({}, reasons::not_protected);
    refusal.fault = there ? psprintf("%s", get_rel_name(table)) : psprintf("%u", table);
    raise_error(refusal);
  }
  check_home(protection.ns);
  drop_protection_triggers(tree);
  remove_protection(protection);
  flush_with_this_transaction();
  PG_RETURN_VOID();
}

}  // namespace fence
