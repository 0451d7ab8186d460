#include "pg_ext/state/row_security.h"

#include <cstring>

#include "pg_ext/call/failure.h"
#include "pg_ext/table/relations.h"

extern "C" {
#include "executor/spi.h"
#include "utils/plancache.h"
#include "utils/rls.h"
}

namespace fence {

namespace {

const Reason rewritten = {
    Code::configuration,
    "cannot check row security policies because fence_internal.entry has a rule",
    "drop the rule, which fence_doctor() reports"};

constexpr const char* insert = "INSERT INTO fence_internal.entry DEFAULT VALUES";

SPIPlanPtr prepared() {
  static SPIPlanPtr kept = nullptr;  // the server plans it anew for another table, role or policy
  if (kept == nullptr) {
    SPIPlanPtr plan = SPI_prepare(insert, 0, nullptr);
    SPI_keepplan(plan);
    kept = plan;
  }
  return kept;
}

void explain(void*) {
  if (geterrcode() == ERRCODE_INSUFFICIENT_PRIVILEGE) {
    errhint(
        "Table fence_internal.entry has row security. Grant the role USAGE on its schema and "
        "INSERT on the table, and create a policy that accepts the row.");
  }
  errhidestmt(true);  // the writer stands in both
  errhidecontext(true);
}

void judge(PlannedStmt* statement, const Datum* values) {
  QueryDesc* query = CreateQueryDesc(statement, insert, GetActiveSnapshot(), InvalidSnapshot,
                                     None_Receiver, nullptr, nullptr, 0);
  ExecutorStart(query, EXEC_FLAG_SKIP_TRIGGERS);  // checks the rights
  ResultRelInfo* target = castNode(ModifyTableState, query->planstate)->resultRelInfo;
  MemoryContext outer = MemoryContextSwitchTo(query->estate->es_query_cxt);
  TupleTableSlot* row = ExecInitExtraTupleSlot(
      query->estate, RelationGetDescr(target->ri_RelationDesc), &TTSOpsVirtual);
  std::memcpy(row->tts_values, values, entry_columns * sizeof *values);
  std::memset(row->tts_isnull, 0, entry_columns * sizeof *row->tts_isnull);
  ExecWithCheckOptions(WCO_RLS_INSERT_CHECK, target, ExecStoreVirtualTuple(row), query->estate);
  MemoryContextSwitchTo(outer);
  ExecutorFinish(query);
  ExecutorEnd(query);
  FreeQueryDesc(query);
}

// Without rules the plan is one INSERT, into that very table.
void check_no_rules(Oid entries) {
  Relation table = table_open(entries, RowExclusiveLock);
  if (table->rd_rules != nullptr) {
    raise_error(rewritten);
  }
  table_close(table, NoLock);
}

}  // namespace

void check_policies(const Datum* values) {
  ErrorContextCallback context = {error_context_stack, explain, nullptr};
  error_context_stack = &context;
  const Oid entries = relations().entry.table;
  if (check_enable_rls(entries, InvalidOid, false) == RLS_ENABLED) {
    check_no_rules(entries);
    SPI_connect();
    CachedPlan* plan = SPI_plan_get_cached_plan(prepared());
    judge(linitial_node(PlannedStmt, plan->stmt_list), values);
    ReleaseCachedPlan(plan, CurrentResourceOwner);
    SPI_finish();
  }
  error_context_stack = context.previous;
}

}  // namespace fence
