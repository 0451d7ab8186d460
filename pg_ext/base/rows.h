// The set that a function answers with, filled before it returns.
#ifndef FENCE_PG_EXT_ROWS_H
#define FENCE_PG_EXT_ROWS_H

#include "pg_ext/base/server.h"

extern "C" {
#include "funcapi.h"
#include "nodes/execnodes.h"
#include "utils/tuplestore.h"
}

namespace fence {

class Rows {
 public:
  // Without the flag, each call would leave its result type in the query's memory.
  explicit Rows(FunctionCallInfo call) {
    InitMaterializedSRF(call, MAT_SRF_USE_EXPECTED_DESC);
    result_ = reinterpret_cast<ReturnSetInfo*>(call->resultinfo);
  }
  TupleDesc columns() const { return result_->setDesc; }
  void add(Datum* values, bool* nulls) {
    tuplestore_putvalues(result_->setResult, result_->setDesc, values, nulls);
  }

 private:
  ReturnSetInfo* result_;
};

// For loops over any number of rows: what is allocated for one of them (a payload that was
// read, a copy of one that is stored) goes before the next, and a cancel ends the loop there.

class RowMemory {
 public:
  RowMemory()
      : context_(AllocSetContextCreate(CurrentMemoryContext, "fence: one row",
                                       ALLOCSET_DEFAULT_SIZES)) {}
  // What step answers with must be a plain value.
  template <typename Step>
  auto run(Step step) {
    CHECK_FOR_INTERRUPTS();
    MemoryContextReset(context_);
    MemoryContext outer = MemoryContextSwitchTo(context_);
    const auto answer = step();
    MemoryContextSwitchTo(outer);
    return answer;
  }
  void end() { MemoryContextDelete(context_); }

 private:
  MemoryContext context_;
};

// Calls step(i) for each i below count, as such a loop, until it answers false. What that step has
// allocated stays, because its refusal may point into it.
template <typename Step>
bool all_steps(int count, Step step) {
  RowMemory memory;
  for (int i = 0; i < count; ++i) {
    if (!memory.run([&] { return step(i); })) {
      return false;
    }
  }
  memory.end();
  return true;
}

}  // namespace fence

#endif
