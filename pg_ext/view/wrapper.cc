// The handler of the foreign data wrapper fence_records, and its executor callbacks.
#include "pg_ext/view/wrapper.h"

#include <cstring>
#include <new>

#include "pg_ext/base/compat.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/table/node_rows.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/view/scan.h"

extern "C" {
#include "executor/instrument.h"
#include "optimizer/clauses.h"
#include "optimizer/optimizer.h"
#include "utils/builtins.h"
}

namespace fence {

namespace {

// ForeignScanState.fdw_state
struct Reader {
  const ViewTable& view;
  ViewScan scan;
  ViewRow row;
  ExprState* cheap_filter;
  NodeRows others = {};
  bool asked_others = false;
};

ForeignScan* plan_of(ForeignScanState* node) { return castNode(ForeignScan, node->ss.ps.plan); }

ScanDirection direction_of(const ForeignScan* plan) {
  return static_cast<ScanDirection>(list_nth_int(plan->fdw_private, plan_direction));
}

// The part of the filter that can run before the expensive columns are filled in. The executor
// runs the whole filter afterwards, so this part must be safe to repeat.
List* find_cheap_filter(const ForeignScan* plan, ColumnSet expensive) {
  List* cheap = NIL;
  for (int i = 0; i < list_length(plan->scan.plan.qual); ++i) {
    auto* clause = static_cast<Node*>(list_nth(plan->scan.plan.qual, i));
    if ((columns_read_by(clause, plan->scan.scanrelid) & expensive) == 0 &&
        !contain_volatile_functions(clause) && !contain_subplans(clause)) {
      cheap = lappend(cheap, clause);
    }
  }
  return cheap;
}

const ViewTable& choose_view_table(ForeignScanState* node) {
  const ViewTable& view = view_table_of(node->ss.ss_currentRelation);
  return view.if_searched != nullptr && columns_read_by(plan_of(node)->fdw_exprs, INDEX_VAR) != 0
             ? *view.if_searched
             : view;
}

void begin_scan(ForeignScanState* node, int) {
  const ViewTable& view = choose_view_table(node);
  const ForeignScan* plan = plan_of(node);
  const auto needed = static_cast<ColumnSet>(list_nth_int(plan->fdw_private, plan_needed_columns));
  TupleTableSlot* slot = node->ss.ss_ScanTupleSlot;
  void* memo = palloc0(view.memo_size);
  List* cheap = (needed & view.expensive) != 0 ? find_cheap_filter(plan, view.expensive) : NIL;
  auto* reader = new (palloc(sizeof(Reader)))
      Reader{view,
             {view, node, plan->fdw_exprs, direction_of(plan), memo},
             {nullptr, slot->tts_values, slot->tts_isnull, needed, memo},
             ExecInitQual(cheap, &node->ss.ps)};
  reader->row.snapshot = reader->scan.snapshot();
  node->fdw_state = reader;
}

// Each node fills in its own rows, through the public view and with the caller's privileges there.
void ask_other_nodes(ForeignScanState* node, Reader* reader) {
  TupleDesc columns = RelationGetDescr(node->ss.ss_currentRelation);
  StringInfoData query;
  initStringInfo(&query);
  for (int i = 0; i < columns->natts; ++i) {
    const bool needed = i < reader->view.key_columns || reader->row.needs(i);
    appendStringInfo(
        &query, "%s %s", i == 0 ? "SELECT" : ",",
        needed ? quote_identifier(NameStr(TupleDescAttr(columns, i)->attname)) : "NULL");
  }
  appendStringInfo(&query, " FROM fence.%s", reader->view.on_other_nodes);
  reader->scan.describe(columns, &query);
  reader->others.read(reader->scan.other_nodes(), query.data, columns,
                      node->ss.ps.state->es_query_cxt);
  reader->asked_others = true;
}

TupleTableSlot* next_row_of_other_nodes(ForeignScanState* node, Reader* reader) {
  if (!reader->asked_others) {
    ask_other_nodes(node, reader);
  }
  TupleTableSlot* slot = node->ss.ss_ScanTupleSlot;
  ExprContext* context = node->ss.ps.ps_ExprContext;
  for (; reader->others.next(slot->tts_values, slot->tts_isnull); ResetExprContext(context)) {
    ExecStoreVirtualTuple(slot);
    if (reader->view.may_see(bytes_of(slot->tts_values[0])) &&
        ExecQual(node->fdw_recheck_quals, context)) {
      break;
    }
    ExecClearTuple(slot);
  }
  return slot;
}

// Called in a memory context that the executor resets for each row.
TupleTableSlot* next_row(ForeignScanState* node) {
  auto* reader = static_cast<Reader*>(node->fdw_state);
  const ViewTable& view = reader->view;
  const AttrNumber* stored_key = (relations().*view.source).shape->key.columns;
  ViewRow& row = reader->row;
  ExprContext* context = node->ss.ps.ps_ExprContext;
  TupleTableSlot* slot = context->ecxt_scantuple = node->ss.ss_ScanTupleSlot;
  for (;; ResetExprContext(context)) {
    ExecClearTuple(slot);
    MemoryContextSwitchTo(context->ecxt_per_query_memory);
    row.stored = reader->scan.next();
    MemoryContextSwitchTo(context->ecxt_per_tuple_memory);
    if (row.stored == nullptr) {
      check_may_read_any();  // Only at the end, because a cursor can outlive a privilege.
      const bool asks = reader->scan.other_nodes() != NIL && view.on_other_nodes != nullptr;
      return asks ? next_row_of_other_nodes(node, reader) : slot;
    }
    slot_getallattrs(row.stored);
    std::memset(row.nulls, true, view.columns);
    for (int i = 0; i < view.key_columns; ++i) {
      row.set(i, row.stored->tts_values[stored_key[i] - 1]);
    }
    if (!view.fill(row)) {
      continue;
    }
    ExecStoreVirtualTuple(slot);
    if ((row.needed & view.expensive) == 0) {
      return slot;
    }
    if (ExecQual(reader->cheap_filter, context)) {
      view.fill_expensive(row);
      return slot;
    }
    InstrCountFiltered1(node, 1);
  }
}

void restart_scan(ForeignScanState* node) {
  auto* reader = static_cast<Reader*>(node->fdw_state);
  reader->scan.restart();
  reader->asked_others = false;
}

void end_scan(ForeignScanState* node) { static_cast<Reader*>(node->fdw_state)->scan.end(); }

void explain(ForeignScanState* node, ExplainState* explanation) {
  const ForeignScan* plan = plan_of(node);
  const ViewTable& view = static_cast<Reader*>(node->fdw_state)->view;
  const char* index = (relations().*view.source).shape->key.name;
  const bool backward = direction_of(plan) == BackwardScanDirection;
  ExplainPropertyText("Index", backward ? psprintf("%s (backward)", index) : index, explanation);
  const ColumnSet searched = columns_read_by(plan->fdw_exprs, INDEX_VAR);
  List* names = NIL;
  for (int i = 0; i < view.key_columns; ++i) {
    if ((searched >> i & 1) != 0) {
      TupleDesc columns = RelationGetDescr(node->ss.ss_currentRelation);
      names = lappend(names, NameStr(TupleDescAttr(columns, i)->attname));
    }
  }
  if (names != NIL) {
    ExplainPropertyList("Index Columns", names, explanation);
  }
}

}  // namespace

const ViewTable& view_table_of(Relation foreign_table) {
  static const ViewTable all[] = {views::records(),       views::statuses(), views::entries(),
                                  views::values(),        views::leases(),   views::delegations(),
                                  views::namespaces(),    views::shards(),   views::executors(),
                                  views::owners(),        views::waiters(),  views::history(),
                                  views::expired_leases()};
  const ViewTable* found = all;
  for (const ViewTable& one : all) {
    if (std::strcmp(one.name, RelationGetRelationName(foreign_table)) == 0) {
      found = &one;
    }
  }
  check_column_types(foreign_table, found->types, found->columns);
  return *found;
}

FENCE_FUNCTION(fence_pg_record_table) {
  static_cast<void>(fcinfo);
  FdwRoutine* routine = makeNode(FdwRoutine);
  add_planner_callbacks(routine);
  routine->BeginForeignScan = begin_scan;
  routine->IterateForeignScan = next_row;
  routine->ReScanForeignScan = restart_scan;
  routine->EndForeignScan = end_scan;
  routine->ExplainForeignScan = explain;
  PG_RETURN_POINTER(routine);
}

}  // namespace fence
