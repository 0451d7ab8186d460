// For what a call does on behalf of Fence and its caller has no right to.
#ifndef FENCE_PG_EXT_OWNER_RIGHTS_H
#define FENCE_PG_EXT_OWNER_RIGHTS_H

#include <cstdint>

#include "pg_ext/base/server.h"
#include "pg_ext/table/relations.h"

extern "C" {
#include "utils/guc.h"
}

namespace fence {

// The owner of Fence's tables.
inline Oid fence_owner() {
  Relation registry = table_open(relations().protected_table.table, AccessShareLock);
  const Oid owner = registry->rd_rel->relowner;
  table_close(registry, AccessShareLock);
  return owner;
}

// The end of the transaction, or of the savepoint, takes it back where an error leaves it so.
template <typename Work>
void as_owner_of_fence(Work work) {
  Oid caller = InvalidOid;
  int context = 0;
  GetUserIdAndSecContext(&caller, &context);
  SetUserIdAndSecContext(fence_owner(), context | SECURITY_LOCAL_USERID_CHANGE);
  work();
  SetUserIdAndSecContext(caller, context);
}

// For work that may run the table's own functions. As in VACUUM, those cannot change the session.
template <typename Work>
void as_owner_of(Relation table, Work work) {
  Oid caller = InvalidOid;
  int context = 0;
  GetUserIdAndSecContext(&caller, &context);
  SetUserIdAndSecContext(table->rd_rel->relowner, context | SECURITY_RESTRICTED_OPERATION);
  const int level = NewGUCNestLevel();
  work();
  AtEOXact_GUC(false, level);
  SetUserIdAndSecContext(caller, context);
}

// Fence's own sequences: what they give or are set to stays also where a transaction is rolled
// back.

// What it gave or was set to last; 0: nothing yet.
int64_t last_value_of(Oid sequence);
void set_last_value(Oid sequence, int64_t value);

}  // namespace fence

#endif
