// The questions about a key that change nothing.
#include "core/base/layer.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/owner_write.h"
#include "sqlite_ext/txn/side_connection.h"

namespace fence {

namespace {

const Reason old_snapshot = {
    Code::configuration,
    "cannot check ownership of %k because an open transaction or SELECT may have an outdated "
    "snapshot",
    "call fence_check outside a transaction with no SELECT active, or after BEGIN IMMEDIATE"};

}  // namespace

// (namespace, key, epoch, writer): true if the caller owns the key.
//
// A stale owner is refused in any snapshot, since epochs only rise. If one was reset, nobody owned
// the key, and the answer errs on the safe side. But "still the owner" is known only in a snapshot
// that this call opens, or under the write lock.
FENCE_FUNCTION(fence_check, .only_asks = true) {
  const OwnerCall caller = call.owner_call();
  check_epoch_given(call, caller);
  check_storage(call);
  const int state = sqlite3_txn_state(call.db(), "main");
  // In a shared cache, a neighbour's open SELECT fixes the WAL snapshot of this connection too.
  const bool needs_side =
      state == SQLITE_TXN_NONE && shares_cache(call.db()) && read_journal_mode(call).is("wal");
  Connection* side = needs_side ? side_connection(call) : nullptr;
  read_owned_log(call, caller, judge_owner_mode);
  if (side != nullptr) {
    Attempt newest(call, side);
    read_owned_log(newest, caller, judge_owner_mode);
    call.adopt(newest);
  }
  const bool is_fresh = needs_side ? side != nullptr : state != SQLITE_TXN_READ;
  call.require(is_fresh || !layer(Layer::fresh_check), old_snapshot);
  call.result(true);
}

// (namespace, key): the highest trimmed idx, or NULL.
FENCE_FUNCTION(oplog_trimmed, .answers_when_doomed = true, .only_asks = true) {
  const LogName name = call.record_name();
  check_installed(call);
  if (Query row(call, Sql::trimmed_idx, {name.ns, name.key}); row.next()) {
    int64_t idx = 0;
    call.require(read_column(row, 0, idx) && idx >= 0, reasons::corrupt_record);
    call.result(idx);
  }
}

// (writer): the short form by which errors and views name it.
FENCE_PURE_FUNCTION(fence_fingerprint) { call.result(fingerprint(call.writer(0)).text); }

}  // namespace fence
