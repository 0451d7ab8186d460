#include "pg_ext/table/node_rows.h"

#include "pg_ext/call/arguments.h"

extern "C" {
#include "executor/spi.h"
#include "funcapi.h"
#include "utils/array.h"
#include "utils/builtins.h"
}

namespace fence {

namespace {

const Reason node_failed = {
    Code::configuration, "cannot read keys from node %f",
    "check that the node runs and that this role has its privileges there, or select fewer rows"};

// The function behind run_command_on_workers(). It returns one value for each node.
char* command_for(const List* nodes, const char* query) {
  StringInfoData hosts;
  StringInfoData ports;
  initStringInfo(&hosts);
  initStringInfo(&ports);
  for (int i = 0; i < list_length(nodes); ++i) {
    const auto* node = static_cast<char*>(list_nth(nodes, i));
    const char* colon = strrchr(node, ':');
    appendStringInfo(&hosts, ",%s", quote_literal_cstr(pnstrdup(node, colon - node)));
    appendStringInfo(&ports, ",%s", colon + 1);
  }
  return psprintf(
      "SELECT success, result, node_name, node_port FROM pg_catalog.master_run_on_worker("
      "ARRAY[%s], ARRAY[%s], pg_catalog.array_fill(%s::pg_catalog.text, ARRAY[%d]), true)",
      hosts.data + 1, ports.data + 1,
      quote_literal_cstr(psprintf("SELECT pg_catalog.array_agg(q.*) FROM (%s) AS q", query)),
      list_length(nodes));
}

}  // namespace

void NodeRows::read(const List* nodes, const char* query, TupleDesc columns, MemoryContext parent) {
  position_ = 0;
  if (strcmp(query, query_) == 0) {
    return;
  }
  if (memory_ == nullptr) {
    memory_ = AllocSetContextCreate(parent, "fence: rows of other nodes", ALLOCSET_DEFAULT_SIZES);
  }
  MemoryContextReset(memory_);
  MemoryContext outer = MemoryContextSwitchTo(memory_);
  rows_ = NIL;
  query_ = pstrdup(query);
  columns_ = CreateTupleDescCopy(columns);
  columns_->tdtypeid = RECORDOID;
  columns_->tdtypmod = -1;
  BlessTupleDesc(columns_);
  SPI_connect();
  SPI_execute(command_for(nodes, query), true, 0);
  const SPITupleTable* answers = SPI_tuptable;
  for (uint64 i = 0; i < answers->numvals; ++i) {
    const auto value = [&](int column) {
      return SPI_getvalue(answers->vals[i], answers->tupdesc, column);
    };
    if (value(1)[0] != 't') {
      Refusal refusal = about({}, node_failed);
      refusal.fault = psprintf("%s:%s: %s", value(3), value(4), value(2));
      raise_error(refusal);
    }
    add(value(2));
  }
  SPI_finish();
  MemoryContextSwitchTo(outer);
}

// Citus returns NULL as an empty text.
void NodeRows::add(const char* array) {
  if (array[0] == '\0') {
    return;
  }
  MemoryContext outer = MemoryContextSwitchTo(memory_);
  ArrayType* rows = DatumGetArrayTypeP(
      OidInputFunctionCall(F_ARRAY_IN, const_cast<char*>(array), RECORDOID, columns_->tdtypmod));
  ArrayIterator all = array_create_iterator(rows, 0, nullptr);
  Datum row = 0;
  bool is_null = false;
  while (array_iterate(all, &row, &is_null)) {
    rows_ = lappend(rows_, DatumGetPointer(row));
  }
  MemoryContextSwitchTo(outer);
}

bool NodeRows::next(Datum* values, bool* nulls) {
  CHECK_FOR_INTERRUPTS();
  if (position_ == list_length(rows_)) {
    return false;
  }
  HeapTupleData row{};
  row.t_data = static_cast<HeapTupleHeader>(list_nth(rows_, position_++));
  row.t_len = HeapTupleHeaderGetDatumLength(row.t_data);
  heap_deform_tuple(&row, columns_, values, nulls);
  return true;
}

}  // namespace fence
