// Plans a scan of a view's foreign table. The planner is told that the table has the index and the
// size of its source, and finds index paths as for any table. Each becomes a foreign path.
#include "pg_ext/base/compat.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/view/wrapper.h"

extern "C" {
#include "access/nbtree.h"
#include "catalog/pg_am.h"
#include "catalog/pg_operator.h"
#include "catalog/pg_opfamily.h"
#include "nodes/makefuncs.h"
#include "optimizer/cost.h"
#include "optimizer/optimizer.h"
#include "optimizer/paths.h"
#include "optimizer/plancat.h"
#include "optimizer/planmain.h"
#include "utils/index_selfuncs.h"
#include "utils/selfuncs.h"
}

namespace fence {

namespace {

// RelOptInfo.fdw_private
struct Source {
  const ViewTable* view;
  const OwnTable* sample;
  Spread spread;
};

const Source& source_of(const RelOptInfo* relation) {
  return *static_cast<const Source*>(relation->fdw_private);
}

template <typename T>
T* zeroed(int count) {
  return static_cast<T*>(palloc0(sizeof(T) * count));
}

IndexClause* clause_at(const IndexPath* path, int position) {
  return list_nth_node(IndexClause, path->indexclauses, position);
}

// Without a condition on the first column, the scan searches each namespace in turn (scan.cc).
void estimate_cost(PlannerInfo* root, IndexPath* path, double loops, Cost* startup, Cost* total,
                   Selectivity* selectivity, double* correlation, double* pages) {
  btcostestimate(root, path, loops, startup, total, selectivity, correlation, pages);
  if (path->indexclauses != NIL && clause_at(path, 0)->indexcol == 1) {
    const IndexOptInfo* index = path->indexinfo;
    List* first = list_make1(linitial_node(TargetEntry, index->indextlist)->expr);
    const double namespaces = estimate_num_groups(root, first, index->tuples, nullptr, nullptr);
    *total = Min(*total, 2 * namespaces * *startup + *selectivity * *total);
  }
}

IndexOptInfo* describe_index(RelOptInfo* relation, Relation foreign_table, Relation real) {
  const Source& source = source_of(relation);
  const int count = source.view->key_columns;
  IndexOptInfo* index = makeNode(IndexOptInfo);
  index->indexoid = RelationGetRelid(real);
  index->reltablespace = real->rd_rel->reltablespace;
  index->rel = relation;
  index->tuples = relation->tuples;
  if (!source.view->is_absent()) {
    index->pages = RelationGetNumberOfBlocks(real);
    index->tree_height = _bt_getrootheight(real);
  }
  index->ncolumns = index->nkeycolumns = count;
  index->indexkeys = zeroed<int>(count);
  index->indexcollations = zeroed<Oid>(count);
  index->opfamily = index->sortopfamily = zeroed<Oid>(count);
  index->opcintype = zeroed<Oid>(count);
  index->reverse_sort = index->nulls_first = index->canreturn = zeroed<bool>(count);
  index->opclassoptions = zeroed<bytea*>(count);
  for (int i = 0; i < count; ++i) {
    const FormData_pg_attribute* column = TupleDescAttr(RelationGetDescr(foreign_table), i);
    index->indexkeys[i] = column->attnum;
    index->indexcollations[i] = column->attcollation;
    // Some view columns have the database's collation. Their index still serves = and LIKE.
    const bool same_order = column->attcollation == real->rd_indcollation[i];
    index->opfamily[i] = same_order ? real->rd_opfamily[i] : TEXT_PATTERN_BTREE_FAM_OID;
    index->opcintype[i] = column->atttypid;
    Var* variable = makeVar(static_cast<int>(relation->relid), column->attnum, column->atttypid, -1,
                            column->attcollation, 0);
    index->indextlist =
        lappend(index->indextlist, makeTargetEntry(&variable->xpr, column->attnum, nullptr, false));
  }
  index->relam = BTREE_AM_OID;
  index->unique = index->immediate = count == IndexRelationGetNumberOfKeyAttributes(real);
  index->hypothetical = true;  // or the planner would read it to find a column's extremes
  index->amoptionalkey = index->amsearcharray = index->amsearchnulls = true;
  index->amhasgettuple = index->amhasgetbitmap = true;
  index->amcostestimate = reinterpret_cast<decltype(index->amcostestimate)>(estimate_cost);
  return index;
}

void set_size(PlannerInfo* root, RelOptInfo* relation, Oid oid) {
  Relation foreign_table = table_open(oid, NoLock);
  auto* source = zeroed<Source>(1);
  source->view = &view_table_of(foreign_table);
  const OwnTable& whole = relations().*source->view->source;
  source->spread = whole.spread;
  source->sample = &part_of(whole, 0);
  relation->fdw_private = source;
  // ANALYZE of the source then invalidates cached plans.
  root->glob->relationOids = lappend_oid(root->glob->relationOids, source->sample->table);

  Relation table = open_table_or_shell(*source->sample);
  Relation index = index_open(source->sample->key, AccessShareLock);
  if (!source->view->is_absent()) {
    estimate_rel_size(table, nullptr, &relation->pages, &relation->tuples, &relation->allvisfrac);
  }
  relation->tuples *= count_parts(whole);
  relation->pages *= count_parts(whole);
  relation->indexlist = list_make1(describe_index(relation, foreign_table, index));
  index_close(index, AccessShareLock);
  table_close(table, NoLock);
  table_close(foreign_table, NoLock);
  set_baserel_size_estimates(root, relation);
}

get_relation_stats_hook_type next_statistics_hook = nullptr;

bool find_statistics(PlannerInfo* root, RangeTblEntry* table, AttrNumber column,
                     VariableStatData* found) {
  for (int i = 1; table->relkind == RELKIND_FOREIGN_TABLE && i < root->simple_rel_array_size; ++i) {
    const RelOptInfo* relation = root->simple_rel_array[i];
    if (root->simple_rte_array[i] == table && relation != nullptr &&
        relation->fdw_private != nullptr && relation->fdwroutine->GetForeignRelSize == set_size) {
      const Source& source = source_of(relation);
      found->statsTuple =
          copy_statistics(*source.view, *source.sample, column, relation->baserestrictinfo);
      found->freefunc = heap_freetuple;
      found->acl_ok = false;  // a user's operator must not be called on the values
      return true;
    }
  }
  return next_statistics_hook != nullptr && next_statistics_hook(root, table, column, found);
}

// Partitions and nodes are read one after another, which keeps the index order only within one key.
bool reads_one_key(const IndexPath* path) {
  for (int i = 0; i < list_length(path->indexclauses); ++i) {
    const IndexClause* clause = clause_at(path, i);
    const Expr* condition = linitial_node(RestrictInfo, clause->indexquals)->clause;
    if (clause->indexcol == 1 && IsA(condition, OpExpr) &&
        reinterpret_cast<const OpExpr*>(condition)->opno == TextEqualOperator) {
      return true;
    }
  }
  return false;
}

// The coordinator cannot estimate a distributed view, and would connect once for each of its rows.
bool is_driven_by_view(const PlannerInfo* root, const RelOptInfo* relation, const Path* path) {
  const Bitmapset* outer = bms_difference(PATH_REQ_OUTER(path), relation->lateral_relids);
  for (int i = -1; (i = bms_next_member(outer, i)) >= 0;) {
    const RelOptInfo* other = root->simple_rel_array[i];
    if (other != nullptr && other->fdwroutine != nullptr &&
        other->fdwroutine->GetForeignRelSize == set_size) {
      return true;
    }
  }
  return false;
}

// A bitmap of one search runs as that search does (find_searches), so both must have one cost.
// Otherwise the planner would prefer the bitmap, which has no order, and sort its rows. The paths
// of one search share their list of clauses.
void cost_as_bitmap(IndexPath* search, const List* paths) {
  for (int i = 0; i < list_length(paths); ++i) {
    auto* other = static_cast<Path*>(list_nth(paths, i));
    Path* bitmap =
        IsA(other, BitmapHeapPath) ? castNode(BitmapHeapPath, other)->bitmapqual : nullptr;
    if (bitmap != nullptr && IsA(bitmap, IndexPath) &&
        castNode(IndexPath, bitmap)->indexclauses == search->indexclauses) {
      search->path.startup_cost = Min(search->path.startup_cost, other->startup_cost);
      search->path.total_cost = Min(search->path.total_cost, other->total_cost);
    }
  }
}

void add_paths(PlannerInfo* root, RelOptInfo* relation, Oid) {
  auto* index = linitial_node(IndexOptInfo, relation->indexlist);
  index->indrestrictinfo = relation->baserestrictinfo;
  create_index_paths(root, relation);
  List* paths = relation->pathlist;
  relation->pathlist = NIL;

  bool needs_no_join = false;
  for (int i = 0; i < list_length(paths); ++i) {
    const auto* path = static_cast<Path*>(list_nth(paths, i));
    needs_no_join = needs_no_join || bms_equal(PATH_REQ_OUTER(path), relation->lateral_relids);
  }
  if (!needs_no_join) {
    paths = lappend(paths, create_index_path(root, index, NIL, NIL, NIL, NIL, ForwardScanDirection,
                                             false, relation->lateral_relids, 1, false));
  }
  for (int i = 0; i < list_length(paths); ++i) {
    auto* path = static_cast<Path*>(list_nth(paths, i));
    if (source_of(relation).spread != Spread::none && path->pathkeys != NIL &&
        !reads_one_key(castNode(IndexPath, path))) {
      path->pathkeys = NIL;
    }
    if (path->pathkeys != NIL) {
      cost_as_bitmap(castNode(IndexPath, path), paths);
    }
    if (source_of(relation).spread == Spread::nodes && is_driven_by_view(root, relation, path)) {
      continue;
    }
    add_path(relation, compat::foreign_scan_path(root, path));
  }
}

// Changes a text_pattern_ops comparison into the same comparison under COLLATE "C", and one of an
// integer column into that of the bigint which is stored.
template <typename Comparison>
void compare_as_index_does(Comparison* comparison) {
  Oid left = InvalidOid;
  Oid right = InvalidOid;
  op_input_types(comparison->opno, &left, &right);
  if (left == INT4OID) {
    const int kind = get_op_opfamily_strategy(comparison->opno, INTEGER_BTREE_FAM_OID);
    comparison->opno =
        get_opfamily_member(INTEGER_BTREE_FAM_OID, INT8OID, right, static_cast<int16>(kind));
    comparison->opfuncid = get_opcode(comparison->opno);
  }
  const int strategy = get_op_opfamily_strategy(comparison->opno, TEXT_PATTERN_BTREE_FAM_OID);
  if (strategy != InvalidStrategy) {
    comparison->opno =
        get_opfamily_member(TEXT_BTREE_FAM_OID, TEXTOID, TEXTOID, static_cast<int16>(strategy));
    comparison->opfuncid = get_opcode(comparison->opno);
    comparison->inputcollid = C_COLLATION_OID;
  }
}

Expr* index_column(const IndexOptInfo* index, int column) {
  return &makeVar(INDEX_VAR, static_cast<AttrNumber>(column + 1), index->opcintype[column], -1,
                  index->indexcollations[column], 0)
              ->xpr;
}

// The planner has already put the indexed column on the left. Returns nullptr for a row comparison
// that would need such a change, which then has to be checked on each row.
Expr* to_index_condition(const IndexOptInfo* index, const IndexClause* clause, const Expr* given) {
  auto* condition = static_cast<Expr*>(copyObjectImpl(given));
  Expr* column = index_column(index, clause->indexcol);
  if (IsA(condition, OpExpr)) {
    linitial(castNode(OpExpr, condition)->args) = column;
    compare_as_index_does(castNode(OpExpr, condition));
  } else if (IsA(condition, ScalarArrayOpExpr)) {
    linitial(castNode(ScalarArrayOpExpr, condition)->args) = column;
    compare_as_index_does(castNode(ScalarArrayOpExpr, condition));
  } else if (IsA(condition, NullTest)) {
    castNode(NullTest, condition)->arg = column;
  } else {
    auto* rows = castNode(RowCompareExpr, condition);
    for (int i = 0; i < list_length(rows->largs); ++i) {
      const int position = list_nth_int(clause->indexcols, i);
      if (index->opfamily[position] == TEXT_PATTERN_BTREE_FAM_OID ||
          index->opcintype[position] == INT4OID) {
        return nullptr;
      }
      lfirst(list_nth_cell(rows->largs, i)) = index_column(index, position);
    }
  }
  return condition;
}

struct Searches {
  List* all = NIL;
  // The clauses that the only search applies; NIL if each row must be checked against all clauses.
  List* applied = NIL;
};

Searches find_searches(Path* path) {
  Searches found;
  if (IsA(path, BitmapHeapPath)) {
    return find_searches(castNode(BitmapHeapPath, path)->bitmapqual);
  }
  if (IsA(path, BitmapAndPath)) {
    return find_searches(static_cast<Path*>(linitial(castNode(BitmapAndPath, path)->bitmapquals)));
  }
  if (IsA(path, BitmapOrPath)) {
    const List* alternatives = castNode(BitmapOrPath, path)->bitmapquals;
    for (int i = 0; i < list_length(alternatives); ++i) {
      found.all =
          list_concat(found.all, find_searches(static_cast<Path*>(list_nth(alternatives, i))).all);
    }
    return found;
  }
  const auto* search = castNode(IndexPath, path);
  List* conditions = NIL;
  for (int i = 0; i < list_length(search->indexclauses); ++i) {
    IndexClause* clause = clause_at(search, i);
    bool usable = true;
    for (int j = 0; usable && j < list_length(clause->indexquals); ++j) {
      Expr* condition = to_index_condition(
          search->indexinfo, clause, list_nth_node(RestrictInfo, clause->indexquals, j)->clause);
      usable = condition != nullptr;
      conditions = usable ? lappend(conditions, condition) : conditions;
    }
    found.applied = usable ? lappend(found.applied, clause) : found.applied;
  }
  found.all = list_make1(conditions);
  return found;
}

ForeignScan* make_plan(PlannerInfo*, RelOptInfo* relation, Oid, ForeignPath* chosen, List* targets,
                       List* clauses, Plan* outer) {
  auto* path = static_cast<Path*>(linitial(chosen->fdw_private));
  const Searches searches = find_searches(path);
  List* filter = NIL;
  List* applied = NIL;  // EvalPlanQual checks them again
  for (int i = 0; i < list_length(clauses); ++i) {
    RestrictInfo* clause = list_nth_node(RestrictInfo, clauses, i);
    if (!clause->pseudoconstant) {
      List*& list = is_redundant_with_indexclauses(clause, searches.applied) ? applied : filter;
      list = lappend(list, clause->clause);
    }
  }
  const bool backward =
      IsA(path, IndexPath) && castNode(IndexPath, path)->indexscandir == BackwardScanDirection;
  const ColumnSet needed = columns_read_by(relation->reltarget->exprs, relation->relid) |
                           columns_read_by(filter, relation->relid);
  List* items = list_make2_int(backward ? BackwardScanDirection : ForwardScanDirection,
                               static_cast<int>(needed));
  return make_foreignscan(targets, filter, relation->relid, searches.all, items, NIL, applied,
                          outer);
}

}  // namespace

ColumnSet columns_read_by(void* expression, Index relation) {
  Bitmapset* attributes = nullptr;
  pull_varattnos(static_cast<Node*>(expression), relation, &attributes);
  ColumnSet columns = 0;
  for (int member = -1; (member = bms_next_member(attributes, member)) >= 0;) {
    const int attribute = member + FirstLowInvalidHeapAttributeNumber;
    if (attribute >= 0) {
      columns |= attribute == 0 ? ~ColumnSet{0} : ColumnSet{1} << (attribute - 1);  // 0: whole row
    }
  }
  return columns;
}

void add_planner_callbacks(FdwRoutine* routine) {
  static bool hooked = false;
  if (!hooked) {
    next_statistics_hook = get_relation_stats_hook;
    get_relation_stats_hook = find_statistics;
    hooked = true;
  }
  routine->GetForeignRelSize = set_size;
  routine->GetForeignPaths = add_paths;
  routine->GetForeignPlan = make_plan;
}

}  // namespace fence
