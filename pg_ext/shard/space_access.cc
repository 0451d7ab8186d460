#include "pg_ext/shard/space_access.h"

#include "core/base/name.h"
#include "pg_ext/engine/failure.h"
#include "pg_ext/engine/relations.h"
#include "pg_ext/txn/access.h"

namespace fence {

namespace {

// Of fence_internal.namespace (sql/pg/state/20-tables.sql).
constexpr int column_namespace = 0;
constexpr int column_shard_space = 3;

// No namespace is called that: who may do something there may do it in all of them.
constexpr std::string_view every_namespace;

bool may_in_bound(std::string_view space, bool (*may)(std::string_view ns)) {
  Relation table = open_table(relations().ns, AccessShareLock);
  TupleTableSlot* row = table_slot_create(table, nullptr);
  TableScanDesc scan = table_beginscan(table, SnapshotSelf, 0, nullptr);
  bool found = false;
  while (!found && table_scan_getnextslot(scan, ForwardScanDirection, row)) {
    found = !is_null_at(row, column_shard_space) && bytes_at(row, column_shard_space) == space &&
            may(bytes_at(row, column_namespace));
  }
  table_endscan(scan);
  ExecDropSingleTupleTableSlot(row);
  table_close(table, AccessShareLock);
  return found;
}

bool may_in_space(std::string_view space, bool (*may)(std::string_view ns)) {
  return may(every_namespace) || may_in_bound(space, may);
}

[[noreturn]] void deny(std::string_view space, const char* functions) {
  char shown[6 * longest_name + 1];
  TextSink sink(shown, sizeof shown);
  put_for_client(space, &sink);
  ereport(ERROR,
          (errcode(ERRCODE_INSUFFICIENT_PRIVILEGE),
           errmsg("permission denied for shard space \"%s\"", shown),
           errhint("An administrator can call %s, for all namespaces or for one of the space.",
                   functions),
           errhidestmt(true), errhidecontext(true)));  // the writer stands in both
  pg_unreachable();
}

}  // namespace

bool may_see_space(std::string_view space) { return may_in_space(space, may_read); }

void check_may_see_space(std::string_view space) {
  if (!may_see_space(space)) {
    deny(space, "fence_grant_reader or fence_grant_writer");
  }
}

void check_may_use_space(std::string_view space) {
  check_can_write();
  if (!may_in_space(space, may_write)) {
    deny(space, "fence_grant_writer");
  }
}

}  // namespace fence
