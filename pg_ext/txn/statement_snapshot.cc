#include "pg_ext/txn/statement_snapshot.h"

#include "pg_ext/base/compat.h"

extern "C" {
#include "access/transam.h"
#include "catalog/namespace.h"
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

// nullptr unless the call is part of the client's own query.
const PlannedStmt* find_client_plan(FunctionCallInfo call) {
  // A function's own query has another memory context, or another text if it is a cursor.
  const QueryDesc* query = ActivePortal->queryDesc;
  const char* text = client_query();
  if (query == nullptr || query->estate == nullptr ||
      call->flinfo->fn_mcxt != query->estate->es_query_cxt || text == nullptr ||
      strcmp(text, query->sourceText) != 0) {
    return nullptr;
  }
  return query->plannedstmt;
}

template <typename Test>
bool any_plan(const List* plans, Test test) {
  for (int i = 0; i < list_length(plans); ++i) {
    if (test(static_cast<const Plan*>(list_nth(plans, i)))) {
      return true;
    }
  }
  return false;
}

// True also if the call comes from anywhere but the client's own query.
template <typename Test>
bool any_client_plan(FunctionCallInfo call, Test test) {
  if (MyBackendType == B_BG_WORKER) {
    return true;  // it may run more statements in this transaction
  }
  if (ActivePortal == nullptr) {
    return call->flinfo->fn_expr != nullptr;  // the protocol's function call has no expression
  }
  const PlannedStmt* statement = find_client_plan(call);
  return statement == nullptr || test(statement->planTree) || any_plan(statement->subplans, test);
}

// node: the expression that calls the function. An operator or a cast counts only if it is
// volatile, or a column of an extension's type would hide a lone lock.
bool function_may_work(Oid function, void* node) {
  const bool is_volatile = func_volatile(function) == PROVOLATILE_VOLATILE;
  if (function < FirstNormalObjectId) {
    return is_volatile;
  }
  if (get_func_namespace(function) == get_namespace_oid("fence", true)) {
    const std::string_view name = get_func_name(function);
    return is_volatile && name != "fence_lock" && name != "try_fence_lock";
  }
  return is_volatile || IsA(node, Aggref) || IsA(node, WindowFunc) ||
         (IsA(node, FuncExpr) && static_cast<FuncExpr*>(node)->funcformat == COERCE_EXPLICIT_CALL);
}

bool expression_may_work(Node* node, void*) {
  return node != nullptr && (check_functions_in_node(node, function_may_work, node) ||
                             compat::walk_expression(node, expression_may_work, nullptr));
}

// It leaves out the conditions of indexes, hashes and merges, which cannot be volatile.
bool plan_may_work(const Plan* plan) {
  const auto may_work = [](void* node) {
    return expression_may_work(static_cast<Node*>(node), nullptr);
  };
  if (plan == nullptr) {
    return false;
  }
  check_stack_depth();
  if (may_work(plan->targetlist) || may_work(plan->qual) || plan_may_work(plan->lefttree) ||
      plan_may_work(plan->righttree)) {
    return true;
  }
  switch (nodeTag(plan)) {
    case T_Result:
      return may_work(reinterpret_cast<const Result*>(plan)->resconstantqual);
    case T_FunctionScan:
      return may_work(reinterpret_cast<const FunctionScan*>(plan)->functions);
    case T_TableFuncScan:
      return may_work(reinterpret_cast<const TableFuncScan*>(plan)->tablefunc);
    case T_ValuesScan:
      return may_work(reinterpret_cast<const ValuesScan*>(plan)->values_lists);
    case T_SubqueryScan:
      return plan_may_work(reinterpret_cast<const SubqueryScan*>(plan)->subplan);
    case T_Append:
      return any_plan(reinterpret_cast<const Append*>(plan)->appendplans, plan_may_work);
    case T_MergeAppend:
      return any_plan(reinterpret_cast<const MergeAppend*>(plan)->mergeplans, plan_may_work);
    case T_NestLoop:
    case T_HashJoin:
    case T_MergeJoin:
      return may_work(reinterpret_cast<const Join*>(plan)->joinqual);
    case T_Limit:
      return may_work(reinterpret_cast<const Limit*>(plan)->limitOffset) ||
             may_work(reinterpret_cast<const Limit*>(plan)->limitCount);
    case T_CustomScan:  // only its provider knows what it runs
    case T_ModifyTable:
      return true;
    default:
      return false;
  }
}

}  // namespace

bool may_read_after(FunctionCallInfo call) {
  return any_client_plan(
      call, [&](const Plan* plan) { return plan_may_read(plan, call->flinfo->fn_expr); });
}

bool may_use_key(FunctionCallInfo call) { return any_client_plan(call, plan_may_work); }

}  // namespace fence
