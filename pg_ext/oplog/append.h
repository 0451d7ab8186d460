// Appending to a log: the one path of all forms of the call.
#ifndef FENCE_PG_EXT_APPEND_H
#define FENCE_PG_EXT_APPEND_H

#include "pg_ext/call/arguments.h"
#include "pg_ext/state/entry_store.h"

namespace fence {

struct AppendCall {
  OwnerCall owner;
  const NewEntry* entries = nullptr;  // ascending by idx, none twice
  int count = 0;
  Maybe<int64_t> expected_last;
  bool hides_resend = false;  // The caller cannot tell from the result that nothing was stored.
  bool only_new = false;      // An entry that is already stored fails the call.
};

// Stores all entries or raises. call: the one that may be all its transaction does
// (nullptr: it is not). Returns how many were newly stored.
int64_t run_append(FunctionCallInfo call, const AppendCall& append);

// One row of INSERT INTO fenced_append: the six arguments of fenced_append.
void append_row(const NullableDatum* values, int count);

}  // namespace fence

#endif
