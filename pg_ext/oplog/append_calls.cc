// The forms of an append: fenced_append, fenced_append_many, and the rows of INSERT INTO
// fenced_append.
#include <cstdlib>

#include "core/base/argument.h"
#include "core/base/limit.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/oplog/append.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/owned_write.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "catalog/pg_type.h"
#include "foreign/fdwapi.h"
#include "optimizer/planmain.h"
#include "optimizer/restrictinfo.h"
#include "utils/array.h"
}

namespace fence {

namespace {

bytea* read_payload(const Arguments& arguments, Datum given) {
  bytea* payload = DatumGetByteaPP(given);
  if (VARSIZE_ANY_EXHDR(payload) > longest_pg_payload) {
    arguments.refuse(reasons::long_payload, longest_pg_payload);
  }
  return payload;
}

void append_one(FunctionCallInfo call, Arguments arguments, NewEntry* entry) {
  check_not_doomed();
  AppendCall append;
  append.owner = arguments.write_call();
  entry->idx = arguments.number(4, reasons::bad_idx);
  if (arguments.is_null(5)) {
    arguments.refuse(reasons::bad_payload);
  }
  entry->payload = read_payload(arguments, arguments.datum(5));
  append.entries = entry;
  append.count = 1;
  run_append(call, append);
}

// The elements of an array of one dimension; fault, with the number of the element,
// where one is NULL.
struct Elements {
  Datum* values = nullptr;
  int count = 0;
};

Elements read_array(const Arguments& arguments, int argument, Oid type, int size, bool by_value,
                    const Reason& fault) {
  if (arguments.is_null(argument)) {
    arguments.refuse(reasons::bad_array);
  }
  ArrayType* array = DatumGetArrayTypeP(arguments.datum(argument));
  if (ARR_NDIM(array) > 1) {
    arguments.refuse(reasons::bad_array);
  }
  if (ARR_NDIM(array) == 1 && ARR_DIMS(array)[0] > most_batch_entries) {
    arguments.refuse(reasons::many_entries, most_batch_entries);
  }
  Elements elements;
  bool* nulls = nullptr;
  deconstruct_array(array, type, size, by_value, by_value ? TYPALIGN_DOUBLE : TYPALIGN_INT,
                    &elements.values, &nulls, &elements.count);
  for (int i = 0; i < elements.count; ++i) {
    if (nulls[i]) {
      arguments.refuse(fault, i + 1);
    }
  }
  return elements;
}

int compare_idx(const void* left, const void* right) {
  CHECK_FOR_INTERRUPTS();
  const int64_t a = static_cast<const NewEntry*>(left)->idx;
  const int64_t b = static_cast<const NewEntry*>(right)->idx;
  return a < b ? -1 : a > b ? 1 : 0;
}

void read_batch(const Arguments& arguments, AppendCall* append) {
  const Elements idxs = read_array(arguments, 4, INT8OID, 8, FLOAT8PASSBYVAL, reasons::bad_idxs);
  const Elements payloads = read_array(arguments, 5, BYTEAOID, -1, false, reasons::bad_payloads);
  for (int i = 0; i < idxs.count; ++i) {
    if (DatumGetInt64(idxs.values[i]) < 0) {
      arguments.refuse(reasons::bad_idxs, i + 1);
    }
  }
  if (idxs.count != payloads.count) {
    arguments.refuse(reasons::different_lengths);
  }
  auto* entries = static_cast<NewEntry*>(MemoryContextAllocHuge(
      CurrentMemoryContext, static_cast<Size>(idxs.count + 1) * sizeof(NewEntry)));
  size_t bytes = 0;
  for (int i = 0; i < idxs.count; ++i) {
    CHECK_FOR_INTERRUPTS();
    entries[i].idx = DatumGetInt64(idxs.values[i]);
    entries[i].payload = read_payload(arguments, payloads.values[i]);
    bytes += payload_header_size + VARSIZE_ANY_EXHDR(entries[i].payload);
  }
  if (bytes > longest_batch) {
    arguments.refuse(reasons::long_batch, longest_batch);
  }
  qsort(entries, static_cast<size_t>(idxs.count), sizeof *entries, compare_idx);
  for (int i = 1; i < idxs.count; ++i) {
    if (entries[i].idx == entries[i - 1].idx) {
      arguments.refuse(reasons::repeated_idx, entries[i].idx);
    }
  }
  append->entries = entries;
  append->count = idxs.count;
}

// NULL is no question; -1 the empty log.
Maybe<int64_t> read_expected_last(const Arguments& arguments, int argument) {
  if (arguments.is_null(argument)) {
    return {};
  }
  const int64_t number = DatumGetInt64(arguments.datum(argument));
  return number == -1 ? number : arguments.number(argument, reasons::bad_expected_last);
}

}  // namespace

FENCE_FUNCTION(fence_pg_append) {
  NewEntry entry;
  append_one(fcinfo, Arguments(fcinfo), &entry);
  PG_RETURN_INT64(entry.idx);
}

FENCE_FUNCTION(fence_pg_append_many) {
  check_not_doomed();
  Arguments arguments(fcinfo);
  AppendCall append;
  append.owner = arguments.write_call();
  read_batch(arguments, &append);
  append.expected_last = read_expected_last(arguments, 6);
  if (append.count == 0) {
    check_rights_to_write(append.owner.name.ns);
    check_mode(append.owner);
    PG_RETURN_INT64(0);
  }
  PG_RETURN_INT64(run_append(fcinfo, append));
}

// One row of it: the six arguments of fenced_append.
void append_row(const NullableDatum* values, int count) {
  NewEntry entry;
  append_one(nullptr, Arguments(values, count), &entry);
}

// The rows of INSERT INTO fence.fenced_append.

// INSERT INTO fence.fenced_append and COPY into it: a foreign table that takes rows and
// shows none. No view with a trigger, which session_replication_role could switch off, and
// whose rows would then be lost in silence; an ALWAYS trigger of a view is nothing that
// pg_upgrade can make.

namespace {

// namespace, key, epoch, writer, idx, payload.
constexpr Oid columns[] = {TEXTOID, TEXTOID, INT8OID, TEXTOID, INT8OID, BYTEAOID};
constexpr int column_count = sizeof columns / sizeof *columns;

// Called for each row in the memory of the statement.
TupleTableSlot* insert(EState* state, ResultRelInfo* target, TupleTableSlot* row, TupleTableSlot*) {
  check_column_types(target->ri_RelationDesc, columns, column_count);
  MemoryContext outer = MemoryContextSwitchTo(GetPerTupleMemoryContext(state));
  slot_getallattrs(row);
  NullableDatum values[column_count];
  for (int i = 0; i < column_count; ++i) {
    values[i].value = row->tts_values[i];
    values[i].isnull = row->tts_isnull[i];
  }
  append_row(values, column_count);
  MemoryContextSwitchTo(outer);
  return row;
}

int takes_inserts(Relation) { return 1 << CMD_INSERT; }

void set_size(PlannerInfo*, RelOptInfo* relation, Oid) { relation->rows = 1; }

void add_paths(PlannerInfo* root, RelOptInfo* relation, Oid) {
  add_path(relation, compat::foreign_scan_path(
                         root, create_seqscan_path(root, relation, relation->lateral_relids, 0)));
}

ForeignScan* make_plan(PlannerInfo*, RelOptInfo* relation, Oid, ForeignPath*, List* targets,
                       List* clauses, Plan* outer) {
  return make_foreignscan(targets, extract_actual_clauses(clauses, false), relation->relid, NIL,
                          NIL, NIL, NIL, outer);
}

void begin_scan(ForeignScanState*, int) {}

TupleTableSlot* no_row(ForeignScanState* node) { return ExecClearTuple(node->ss.ss_ScanTupleSlot); }

void nothing(ForeignScanState*) {}

}  // namespace

// The handler of the wrapper fence_appends.
FENCE_FUNCTION(fence_pg_append_table) {
  static_cast<void>(fcinfo);
  FdwRoutine* routine = makeNode(FdwRoutine);
  routine->IsForeignRelUpdatable = takes_inserts;
  routine->ExecForeignInsert = insert;
  routine->GetForeignRelSize = set_size;
  routine->GetForeignPaths = add_paths;
  routine->GetForeignPlan = make_plan;
  routine->BeginForeignScan = begin_scan;
  routine->IterateForeignScan = no_row;
  routine->ReScanForeignScan = nothing;
  routine->EndForeignScan = nothing;
  PG_RETURN_POINTER(routine);
}

}  // namespace fence
