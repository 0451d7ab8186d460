#include "pg_ext/txn/whole_transaction.h"

#include "core/base/layer.h"
#include "core/lease/lease.h"
#include "pg_ext/table/key_table.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/statement_snapshot.h"
#include "pg_ext/txn/transaction.h"
#include "pg_ext/txn/transaction_state.h"

extern "C" {
#include "catalog/pg_namespace.h"
}

namespace fence {

namespace {

TransactionState& state = transaction_state;

// They count only while the transaction's state says so.
KeptRefusal lone_lock;
KeptRefusal first_repeat;

// A table that has been dropped since has no kind.
bool is_application_table(Oid table) {
  const char kind = get_rel_relkind(table);
  if (kind != RELKIND_RELATION && kind != RELKIND_PARTITIONED_TABLE &&
      kind != RELKIND_FOREIGN_TABLE) {
    return false;
  }
  const Oid schema = get_rel_namespace(table);
  if (schema == PG_CATALOG_NAMESPACE || get_rel_persistence(table) == RELPERSISTENCE_TEMP) {
    return false;
  }
  // Fence's foreign table is fenced_append.
  const char* own_schema = kind == RELKIND_FOREIGN_TABLE ? "fence" : "fence_internal";
  return strcmp(get_namespace_name(schema), own_schema) != 0 &&
         find_entry_partition(table) == nullptr;
}

// The transaction's ID would not tell, because calls that change nothing take one as well. This
// copies the server's whole lock table, so no call that succeeds as usual may come here.
bool has_written() {
  LockData* all = GetLockStatusData();
  bool written = false;
  for (int i = 0; !written && i < all->nelements; ++i) {
    const LockInstanceData& one = all->locks[i];
    written = one.pid == MyProcPid && one.locktag.locktag_type == LOCKTAG_RELATION &&
              (one.holdMask & LOCKBIT_ON(RowExclusiveLock)) != 0 &&
              is_application_table(one.locktag.locktag_field2);
  }
  pfree(all->locks);
  pfree(all);
  return written;
}

}  // namespace

void check_lock_is_used(FunctionCallInfo call, const RecordName& name) {
  if (may_go_on() || in_pipeline() || state.lock_judged || !layer(Layer::lock_inside)) {
    return;
  }
  state.lock_judged = true;  // A try in WHERE comes here for every row.
  if (may_use_key(call)) {
    return;
  }
  const Refusal refusal = about(name, reasons::lock_outside);
  if (is_last_statement()) {
    raise_error(refusal);
  }
  watch_transaction();
  lone_lock.keep(refusal);
  state.lone_statement = GetCurrentStatementStartTimestamp();
}

void check_late_release(const OwnerCall& call, const StoredRecord& record) {
  const Reason* reason = judge_owner(record.ownership(), call.claimant);
  const bool own_delete =
      !record.lives && record.epoch == call.claimant.epoch && record.writer == call.claimant.writer;
  if (reason != nullptr && !own_delete && !has_assertions() && layer(Layer::release_asserts) &&
      has_written()) {
    refuse(refusal_by(record, call.name, call.claimant, *reason));
  }
}

void note_repeat(const Refusal& refusal) {
  if (state.repeated_in != InvalidSubTransactionId) {
    return;
  }
  watch_transaction();
  first_repeat.keep(refusal);
  state.repeated_in = GetCurrentSubTransactionId();
  if (is_past_commit_check()) {
    check_whole_transaction();
  }
}

void check_whole_transaction() {
  // Each message of a later statement moves that time, and a Sync does not.
  if (state.lone_statement == GetCurrentStatementStartTimestamp()) {
    raise_error(lone_lock.get());
  }
  if (state.repeated_in != InvalidSubTransactionId && has_written()) {
    raise_error(first_repeat.get());
  }
}

// Savepoints are numbered as they begin, so a higher number began inside this one.
void undo_repeat(SubTransactionId savepoint) {
  if (state.repeated_in >= savepoint) {
    state.repeated_in = InvalidSubTransactionId;
  }
}

}  // namespace fence
