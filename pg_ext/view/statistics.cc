// EXPLAIN shows the planner's estimates. With the full statistics, a role could use them to test
// which names are frequent in other namespaces.
#include "pg_ext/call/arguments.h"
#include "pg_ext/view/wrapper.h"

extern "C" {
#include "catalog/pg_operator.h"
#include "catalog/pg_statistic.h"
#include "utils/array.h"
#include "utils/syscache.h"
}

namespace fence {

namespace {

Form_pg_statistic form_of(HeapTuple statistics) {
  return reinterpret_cast<Form_pg_statistic>(GETSTRUCT(statistics));
}

// Replaces the hidden ones among the most common values with bytes that are not UTF-8.
HeapTuple blank_namespaces(const ViewTable& view, HeapTuple statistics, AttStatsSlot* common) {
  for (int i = 0; i < common->nvalues; ++i) {
    const std::string_view name = bytes_of(common->values[i]);
    if (!view.may_see(name)) {
      common->values[i] = text_datum("\xff");
    }
  }
  Datum values = PointerGetDatum(
      construct_array(common->values, common->nvalues, TEXTOID, -1, false, TYPALIGN_INT));
  int column = Anum_pg_statistic_stavalues1;
  bool is_null = false;
  Relation catalog = table_open(StatisticRelationId, AccessShareLock);
  HeapTuple changed = heap_modify_tuple_by_cols(statistics, RelationGetDescr(catalog), 1, &column,
                                                &values, &is_null);
  table_close(catalog, AccessShareLock);
  return changed;
}

bool equals_one_value(const List* restrictions, AttrNumber column) {
  for (int i = 0; i < list_length(restrictions); ++i) {
    const RestrictInfo* restriction = list_nth_node(RestrictInfo, restrictions, i);
    Expr* clause = restriction->clause;
    int relation = 0;
    if (IsA(clause, OpExpr) && castNode(OpExpr, clause)->opno == TextEqualOperator &&
        bms_get_singleton_member(restriction->clause_relids, &relation) &&
        columns_read_by(clause, relation) == ColumnSet{1} << (column - 1)) {
      return true;
    }
  }
  return false;
}

}  // namespace

HeapTuple copy_statistics(const ViewTable& view, const OwnTable& source, AttrNumber column,
                          const List* restrictions) {
  // An integer column is stored as bigint.
  if (column < 1 || column > view.key_columns || view.types[column - 1] == INT4OID) {
    return nullptr;
  }
  HeapTuple statistics = SearchSysCacheCopy3(STATRELATTINH, ObjectIdGetDatum(source.table),
                                             Int16GetDatum(source.shape->key.columns[column - 1]),
                                             BoolGetDatum(false));
  if (statistics == nullptr || view.types[column - 1] != TEXTOID || view.shows_all()) {
    return statistics;
  }
  AttStatsSlot common;
  const bool skewed = form_of(statistics)->stakind1 == STATISTIC_KIND_MCV &&
                      get_attstatsslot(&common, statistics, STATISTIC_KIND_MCV, InvalidOid,
                                       ATTSTATSSLOT_VALUES | ATTSTATSSLOT_NUMBERS);
  const bool keeps_common = skewed && column == 1;
  if (keeps_common) {
    statistics = blank_namespaces(view, statistics, &common);
  } else if (skewed && equals_one_value(restrictions, column)) {
    // It may be the longest log. Given the average, the planner would read that in full.
    form_of(statistics)->stadistinct = 1 / common.numbers[0];
  }
  int16* kinds = &form_of(statistics)->stakind1;
  for (int i = keeps_common ? 1 : 0; i < STATISTIC_NUM_SLOTS; ++i) {
    kinds[i] = kinds[i] == STATISTIC_KIND_CORRELATION ? kinds[i] : int16{0};
  }
  return statistics;
}

}  // namespace fence
