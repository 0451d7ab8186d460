// The rules about what else a transaction does: a lock needs work under it, and neither a late
// release nor a repeated call may let the application's writes commit.
#ifndef FENCE_PG_EXT_WHOLE_TRANSACTION_H
#define FENCE_PG_EXT_WHOLE_TRANSACTION_H

#include "pg_ext/call/arguments.h"
#include "pg_ext/state/record_store.h"

namespace fence {

// ZF012 if the transaction is one SELECT that can do nothing under the key. If a pipeline may still
// send another statement, the commit decides.
void check_lock_is_used(FunctionCallInfo call, const RecordName& name);

// Refuses a caller that does not own the key, if the transaction has written rows and has asserted
// nothing. It may be relying on its release for that.
void check_late_release(const OwnerCall& call, const StoredRecord& record);

// Call this if another transaction has stored the call's entry or mark. The commit then raises the
// first such refusal if this transaction has written rows.
void note_repeat(const Refusal& refusal);

// For the transaction's callbacks.
void check_whole_transaction();
void undo_repeat(SubTransactionId savepoint);

}  // namespace fence

#endif
