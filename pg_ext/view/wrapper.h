// The two halves of the foreign data wrapper fence_records, and the plan that one hands to the
// other:
//
//   fdw_exprs    the searches. Each is a list of index conditions in the form of
//                IndexScan.indexqual. There are several for an OR.
//   fdw_private  integers, see PlanItem.
#ifndef FENCE_PG_EXT_WRAPPER_H
#define FENCE_PG_EXT_WRAPPER_H

#include "pg_ext/view/view_table.h"

extern "C" {
#include "foreign/fdwapi.h"
}

namespace fence {

enum PlanItem { plan_direction, plan_needed_columns };

void add_planner_callbacks(FdwRoutine* routine);

// The source's pg_statistic row for a key column (counted from 1), without the values of namespaces
// that the caller may not see; or nullptr. restrictions: the query's conditions on this table
// alone.
HeapTuple copy_statistics(const ViewTable& view, const OwnTable& source, AttrNumber column,
                          const List* restrictions);

// The columns of a relation that an expression reads.
ColumnSet columns_read_by(void* expression, Index relation);

}  // namespace fence

#endif
