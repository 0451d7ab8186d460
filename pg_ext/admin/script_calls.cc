// The C parts of administrative functions that are otherwise written in SQL.
#include "core/base/argument.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "nodes/makefuncs.h"
#include "nodes/pathnodes.h"
#include "nodes/supportnodes.h"
#include "utils/acl.h"
}

namespace fence {

// What grants and revokes begin with; the rest of them is SQL (sql/pg/admin/access.sql).

namespace {

const Reason no_role = {Code::out_of_range, "role is NULL", "pass the name of a role"};

// Under REPEATABLE READ and SERIALIZABLE a snapshot may lack what the grant before this one
// has committed, and a revoke would then leave it in place.
void check_snapshot_is_new(Relation table) {
  TupleTableSlot* row = table_slot_create(table, nullptr);
  TableScanDesc scan = compat::begin_table_scan(table, SnapshotAny);
  while (table_scan_getnextslot(scan, ForwardScanDirection, row)) {
    if (table_tuple_satisfies_snapshot(table, row, SnapshotSelf) !=
        table_tuple_satisfies_snapshot(table, row, GetActiveSnapshot())) {
      ereport(ERROR,
              (errcode(ERRCODE_T_R_SERIALIZATION_FAILURE),
               errmsg("could not serialize access due to concurrent update"),
               errhint("Another transaction changed Fence's grants. Retry the transaction.")));
    }
  }
  table_endscan(scan);
  ExecDropSingleTupleTableSlot(row);
}

}  // namespace

// (role, namespace) -> the role. To the end of the transaction nobody else grants or revokes;
// calls that ask for a right do not wait. NULL: all namespaces.
FENCE_FUNCTION(fence_pg_begin_access) {
  check_not_doomed();
  const Arguments arguments(fcinfo);
  if (arguments.is_null(0)) {
    arguments.refuse(no_role);
  }
  if (!arguments.is_null(1)) {
    arguments.name(1, reasons::bad_namespace);
  }
  check_may_administer();
  check_set_on_all_nodes();
  Relation table = open_table(relations().access, ShareRowExclusiveLock);
  hold_table_in_savepoint(RelationGetRelid(table), ShareRowExclusiveLock);
  if (IsolationUsesXactSnapshot()) {
    check_snapshot_is_new(table);
  }
  table_close(table, NoLock);
  flush_with_this_transaction();
  PG_RETURN_OID(get_role_oid(NameStr(*DatumGetName(arguments.datum(0))), false));
}

// What sql/pg/admin/distribution.sql cannot say in SQL.

namespace {

const Reason not_distributed = {
    Code::configuration, "cannot distribute the keys: %f",
    "call fence_distribute() on the Citus coordinator, directly after CREATE EXTENSION fence"};

// The planner empties the entry of a subquery that it has merged, such as an overload of
// oplog_read. Citus 12 forwards the rest, and crashes the server on that entry.
void fill_merged_subqueries(const PlannerInfo* root) {
  for (int i = 0; root != nullptr && i < list_length(root->parse->rtable); ++i) {
    RangeTblEntry* entry = list_nth_node(RangeTblEntry, root->parse->rtable, i);
    if (entry->rtekind == RTE_SUBQUERY && entry->subquery == nullptr &&
        relations().record.spread == Spread::nodes) {
      entry->subquery = makeNode(Query);
      entry->subquery->commandType = CMD_SELECT;
      entry->subquery->jointree = makeFromExpr(NIL, nullptr);
    }
  }
}

}  // namespace

// (why)
FENCE_FUNCTION(fence_pg_refuse_distribution) {
  Refusal refusal = about({}, not_distributed);
  refusal.fault = TextDatumGetCString(PG_GETARG_DATUM(0));
  raise_error(refusal);
}

// Citus 12 crashes the server where it looks for the node of a key that is NULL. It gets an empty
// one instead, which is ZF010 as well.
FENCE_FUNCTION(fence_pg_plan_key_call) {
  const auto* request = reinterpret_cast<SupportRequestSimplify*>(PG_GETARG_POINTER(0));
  if (IsA(request, SupportRequestCost)) {
    fill_merged_subqueries(reinterpret_cast<const SupportRequestCost*>(request)->root);
  }
  if (!IsA(request, SupportRequestSimplify)) {
    return compat::null_pointer;
  }
  const auto* key = static_cast<Const*>(lsecond(request->fcall->args));
  if (!IsA(key, Const) || !key->constisnull || relations().record.spread != Spread::nodes) {
    return compat::null_pointer;
  }
  auto* call = static_cast<FuncExpr*>(copyObjectImpl(request->fcall));
  lsecond(call->args) = makeConst(TEXTOID, -1, key->constcollid, -1, text_datum(""), false, false);
  PG_RETURN_POINTER(call);
}

}  // namespace fence
