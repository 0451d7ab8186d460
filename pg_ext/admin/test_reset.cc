// fence_test_reset: the state of a new installation, with this one's configuration.
#include <initializer_list>

#include "core/protect/settings.h"
#include "pg_ext/admin/adoption.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/delegation/delegation_store.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/shard/shard_binding.h"
#include "pg_ext/state/life.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/row_writes.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "catalog/pg_inherits.h"
#include "commands/dbcommands.h"
#include "storage/lmgr.h"
}

namespace fence {

namespace {

// Rows are deleted one by one. TRUNCATE would create and flush dozens of files for each test, and
// block readers.
void empty(const OwnTable& own) {
  RowWriter rows(own);
  for_each_row(own, [&](TupleTableSlot* row) { rows.remove(row->tts_tid); });
  rows.end();
}

void empty_entries() {
  const List* parts = find_all_inheritors(relations().entry.table, ExclusiveLock, nullptr);
  for (int i = 0; i < list_length(parts); ++i) {
    if (get_rel_relkind(list_nth_oid(parts, i)) == RELKIND_RELATION) {
      empty(*find_own_table(list_nth_oid(parts, i)));
    }
  }
}

// Calls restart(name) for the name in the first column of each row.
void restart_each(const OwnTable& own, void (*restart)(std::string_view name)) {
  List* names = NIL;
  for_each_row(own, [&](TupleTableSlot* row) {
    const std::string_view name = bytes_at(row, 0);
    names = lappend(names, pnstrdup(name.data(), name.size()));
  });
  for (int i = 0; i < list_length(names); ++i) {
    restart(static_cast<const char*>(list_nth(names, i)));
  }
}

void remove_floor(std::string_view ns) {
  NamespaceRule rule = namespace_rule(ns);
  rule.floor = NamespaceRule().floor;
  write_namespace_rule(ns, rule, shard_space_of(ns));
}

void end_quarantine(std::string_view scope) { write_scope(scope, {Effects::external, 0, 0}); }

}  // namespace

FENCE_FUNCTION(fence_pg_test_reset) {
  static_cast<void>(fcinfo);
  check_not_doomed();
  check_may_administer();
  const char* database = get_database_name(MyDatabaseId);
  if (!is_named_for_tests(database)) {
    Refusal refusal = about({}, reasons::not_for_tests);
    refusal.fault = database;
    raise_error(refusal);
  }
  if (has_used_keys()) {
    raise_error(reasons::reset_after_calls);
  }
  const Relations& all = relations();
  const auto state = {&all.record,   &all.trim_mark,  &all.value,       &all.lease,
                      &all.handover, &all.campaign,   &all.shard,       &all.executor,
                      &all.request,  &all.delegation, &all.token_floor, &all.incarnation,
                      &all.history};
  // Waits for the open transactions that have written state. The namespaces come last, because
  // their commits need that table.
  for (const OwnTable* own : state) {
    table_close(open_table(*own, ExclusiveLock), NoLock);
    hold_table_in_savepoint(own->table, ExclusiveLock);
  }
  empty_entries();
  lock_namespace_rules();
  for (const OwnTable* own : state) {
    empty(*own);
  }
  restart_lineage();
  end_incarnation();
  restart_each(all.ns, remove_floor);
  restart_each(all.shard_space, restart_space);
  restart_each(all.external_scope, end_quarantine);
  PG_RETURN_VOID();
}

}  // namespace fence
