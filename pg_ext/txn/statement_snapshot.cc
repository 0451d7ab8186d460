#include "pg_ext/txn/statement_snapshot.h"

#include "pg_ext/base/compat.h"

extern "C" {
#include "access/transam.h"
#include "catalog/pg_language.h"
#include "catalog/pg_proc.h"
#include "commands/prepare.h"
#include "tcop/pquery.h"
#include "tcop/tcopprot.h"
#include "utils/portal.h"
#include "utils/syscache.h"
}

namespace fence {

namespace {

// Only a superuser can create a C function, so no other function can pass for this one.
bool is_fence_resign(Oid function) {
  HeapTuple row = SearchSysCache1(PROCOID, ObjectIdGetDatum(function));
  if (!HeapTupleIsValid(row)) {
    return false;
  }
  bool is_null = false;
  const Datum symbol = SysCacheGetAttr(PROCOID, row, Anum_pg_proc_prosrc, &is_null);
  const bool found = reinterpret_cast<Form_pg_proc>(GETSTRUCT(row))->prolang == ClanguageId &&
                     !is_null && strcmp(TextDatumGetCString(symbol), "fence_pg_resign") == 0;
  ReleaseSysCache(row);
  return found;
}

// A client that does not wait resigns in its poll's statement. fence_resign reads none of the
// application's rows, so the statement's snapshot does not matter to it.
bool may_run_query(Oid function, void*) {
  return function >= FirstNormalObjectId ? !is_fence_resign(function)
                                         : func_volatile(function) == PROVOLATILE_VOLATILE;
}

// The call's own arguments are computed before it.
bool expression_may_read(Node* node, void* call) {
  return node != nullptr && node != call &&
         (IsA(node, CoerceToDomain) || check_functions_in_node(node, may_run_query, nullptr) ||
          compat::walk_expression(node, expression_may_read, call));
}

bool plan_may_read(const Plan* plan, Node* call) {
  const auto may_read = [&](void* node) {
    return expression_may_read(static_cast<Node*>(node), call);
  };
  if (plan == nullptr) {
    return false;
  }
  if (may_read(plan->targetlist) || may_read(plan->qual) || plan_may_read(plan->lefttree, call) ||
      plan_may_read(plan->righttree, call)) {
    return true;
  }
  switch (nodeTag(plan)) {
    case T_Result:
      return may_read(reinterpret_cast<const Result*>(plan)->resconstantqual);
    case T_FunctionScan:
      return may_read(reinterpret_cast<const FunctionScan*>(plan)->functions);
    case T_SubqueryScan:
      return plan_may_read(reinterpret_cast<const SubqueryScan*>(plan)->subplan, call);
    case T_NestLoop:
      return may_read(reinterpret_cast<const Join*>(plan)->joinqual);
    case T_CteScan:  // its query is among the statement's subplans
    case T_Limit:
    case T_ProjectSet:
      return false;
    default:
      return true;
  }
}

// The text of the query that the client runs: its own, or the one that it named in EXECUTE.
const char* client_query() {
  const PortalData* unnamed = GetPortalByName("");
  if (!PortalIsValid(unnamed) || unnamed->status != PORTAL_ACTIVE ||
      unnamed->commandTag != CMDTAG_EXECUTE) {
    return debug_query_string;
  }
  const Node* execute = linitial_node(PlannedStmt, unnamed->stmts)->utilityStmt;
  const PreparedStatement* prepared =
      FetchPreparedStatement(reinterpret_cast<const ExecuteStmt*>(execute)->name, false);
  return prepared == nullptr ? nullptr : prepared->plansource->query_string;
}

}  // namespace

bool may_read_after(FunctionCallInfo call) {
  if (MyBackendType == B_BG_WORKER) {
    return true;  // it may run more statements in this transaction
  }
  if (ActivePortal == nullptr) {
    return call->flinfo->fn_expr != nullptr;  // the protocol's function call has no expression
  }
  // A function's own query has another memory context, or another text if it is a cursor.
  const QueryDesc* query = ActivePortal->queryDesc;
  const char* text = client_query();
  if (query == nullptr || query->estate == nullptr ||
      call->flinfo->fn_mcxt != query->estate->es_query_cxt || text == nullptr ||
      strcmp(text, query->sourceText) != 0) {
    return true;
  }
  const PlannedStmt* statement = query->plannedstmt;
  bool reads = plan_may_read(statement->planTree, call->flinfo->fn_expr);
  for (int i = 0; !reads && i < list_length(statement->subplans); ++i) {
    reads =
        plan_may_read(static_cast<Plan*>(list_nth(statement->subplans, i)), call->flinfo->fn_expr);
  }
  return reads;
}

}  // namespace fence
