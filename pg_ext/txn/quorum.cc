#include "pg_ext/txn/quorum.h"

#include "core/base/layer.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/state/policy_store.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/txn/commit.h"
#include "pg_ext/txn/held_reply.h"
#include "pg_ext/txn/transaction_state.h"

extern "C" {
#include "access/xlog.h"
#include "replication/syncrep.h"
#include "replication/walsender.h"
#include "replication/walsender_private.h"
#include "utils/guc.h"
}

namespace fence {

namespace {

bool has_synchronous_standbys() {
  return max_wal_senders > 0 && SyncRepStandbyNames != nullptr && SyncRepStandbyNames[0] != '\0';
}

void require_standbys() {
  if (!layer(Layer::quorum)) {
    return;
  }
  if (!has_synchronous_standbys()) {
    raise_error(reasons::no_standby);
  }
  if (layer(Layer::held_reply)) {
    hold_reply();
  }
  transaction_state.awaits_standbys = true;
}

// The server advances this position before it wakes a waiter. It also ends a wait for a cancel, a
// termination and an emptied synchronous_standby_names, and then lets the commit succeed.
bool standbys_reached_commit(int mode) {
  LWLockAcquire(SyncRepLock, LW_SHARED);
  const bool reached = WalSndCtl->lsn[mode] >= XactLastCommitEnd;
  LWLockRelease(SyncRepLock);
  return reached;
}

// Under remote_apply the server has waited only for that, and a logical standby applies a commit
// before it flushes it. With `false` the server waits for the flush, whatever the setting.
bool standbys_have_commit() {
  if (standbys_reached_commit(SYNC_REP_WAIT_APPLY)) {
    SyncRepWaitForLSN(XactLastCommitEnd, false);
  }
  return standbys_reached_commit(SYNC_REP_WAIT_FLUSH);
}

}  // namespace

void note_ownership_change() {
  watch_transaction();
  transaction_state.changes_ownership = true;
  if (is_past_commit_check()) {
    prepare_quorum();
  } else if (under_quorum()) {
    require_standbys();
  }
}

void note_policy_change(Policy wanted) {
  if (wanted == Policy::quorum || has_synchronous_standbys()) {
    require_standbys();
  }
  if (is_past_commit_check()) {
    prepare_quorum();
  }
}

// The policy and the settings may have changed since the call.
void prepare_quorum() {
  if (transaction_state.changes_ownership) {
    settle_rules();
    transaction_state.awaits_standbys = under_quorum() && layer(Layer::quorum);
  }
  if (!transaction_state.awaits_standbys) {
    return;
  }
  require_standbys();
  flush_with_this_transaction();
  if (synchronous_commit < SYNCHRONOUS_COMMIT_REMOTE_FLUSH) {
    set_config_option("synchronous_commit", "on", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL,
                      true, 0, false);
  }
}

void finish_quorum(bool committed) {
  if (committed && transaction_state.awaits_standbys && layer(Layer::cancelled_wait) &&
      !standbys_have_commit()) {
    end_session_in_doubt(
        "the change of ownership is committed locally, but no synchronous standby has confirmed it",
        "Reconnect and repeat the call. Until it succeeds, a failover can undo the change.");
  }
  release_reply();
}

}  // namespace fence
