#include "pg_ext/txn/lease_changes.h"

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/state/handover_store.h"
#include "pg_ext/state/lease_clock.h"
#include "pg_ext/state/lease_store.h"
#include "pg_ext/txn/claim_scope.h"
#include "pg_ext/txn/history.h"
#include "pg_ext/txn/transaction_state.h"

extern "C" {
#include "access/xlog.h"
#include "replication/syncrep.h"
#include "utils/guc.h"
}

namespace fence {

namespace {

// How long the waiter has to begin its flush, which XLogFlush then joins.
constexpr long waiter_head_start_us = 500;

bool flushes_late = false;

void flush_after_locks(ResourceReleasePhase phase, bool commits, bool top_level, void*) {
  if (!flushes_late || phase != RESOURCE_RELEASE_AFTER_LOCKS || !top_level) {
    return;
  }
  flushes_late = false;
  if (commits && layer(Layer::durable_claim)) {
    pg_usleep(waiter_head_start_us);
    XLogFlush(XactLastCommitEnd);
  }
}

}  // namespace

void commit_asynchronously() {
  set_config_option("synchronous_commit", "off", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL, true,
                    0, false);
}

void share_flush_with_waiter() {
  static bool registered = false;
  if (SyncRepStandbyNames != nullptr && SyncRepStandbyNames[0] != '\0') {
    return;
  }
  if (!registered) {
    RegisterResourceReleaseCallback(flush_after_locks, nullptr);
    registered = true;
  }
  commit_asynchronously();
  flushes_late = true;
}

void renew_with_commit(const RecordName& name, int64_t lease_ms) {
  Assertion* found = transaction_state.assertions.find(name);
  const bool needs_lock = found->renew_ms == 0 && !found->is_claimed();
  check_room_for_keys(name, needs_lock ? 1 : 0);
  if (found->level < GetCurrentTransactionNestLevel()) {
    found = transaction_state.assertions.add_copy(*found, GetCurrentTransactionNestLevel());
  }
  if (needs_lock) {
    count_key(found);
  }
  found->renew_ms = Max(found->renew_ms, lease_ms);
  if (is_past_commit_check()) {
    hold_lock_for(lease_tag(name.hash), ExclusiveLock, settings.commit_wait);
    store_renewal(*found);
  }
}

int64_t pending_renewal_ms(const RecordName& name) {
  const Assertion* found = transaction_state.assertions.find(name);
  return found == nullptr ? 0 : found->renew_ms;
}

const Assertion* find_release(const RecordName& name) {
  return transaction_state.released.find(name);
}

bool is_released_here(const RecordName& name, int64_t epoch) {
  const Assertion* release = transaction_state.released.find(name);
  return release != nullptr && release->claimant.epoch == epoch;
}

void release_with_commit(const RecordName& name, const Claimant& owner) {
  if (is_released_here(name, owner.epoch)) {
    return;
  }
  const bool needs_lock = !is_claimed_here(name);
  check_room_for_keys(name, needs_lock ? 1 : 0);
  watch_transaction();
  Assertion* made = transaction_state.released.add(name, owner, GetCurrentTransactionNestLevel());
  made->role = GetUserId();
  if (needs_lock) {
    count_key(made);
  }
  give_back_if_committing();
}

void store_renewal(const Assertion& renewed) {
  const Record owner = {RecordState::live, renewed.claimant.epoch, renewed.claimant.writer};
  StoredLease stored =
      read_lease_for_update(renewed.name, Waiting::writer, monotonic_ms() + settings.commit_wait);
  const KeyLease before = stored.lease;
  stored.lease = extend_lease(owner, before, renewed.renew_ms, begin_lease_clock());
  write_lease(renewed.name, stored);
  if (must_flush_lease(before, stored.lease) && layer(Layer::durable_claim)) {
    flush_with_this_transaction();
  }
}

void note_lost_poll(const RecordName& name, const WriterHash& writer) {
  transaction_state.lost_poll = claimant_hash(name.hash, {0, writer});
}

bool has_lost_poll(const RecordName& name, const WriterHash& writer) {
  return transaction_state.lost_poll == claimant_hash(name.hash, {0, writer});
}

void begin_renewing_rows() {
  watch_transaction();
  transaction_state.renews_rows = true;
  show_row_claim(row_claim_hash(GetTopTransactionId()));
}

bool is_still_owned(const Assertion& released) {
  return may_release_key(read_record(released.name, Reading::glance).ownership(),
                         released.claimant);
}

// The lease's row stays for the next owner to update in place.
void end_ownership(const RecordName& name, StoredRecord record, Ending ending,
                   const HistoryWriter& history) {
  const StoredHandover last = read_handover(name);
  const bool kept = history.end(name, record, last, ending);
  record.writer = nobody.writer;
  write_record(name, record);
  write_release(name, last, record.epoch, kept);
}

void store_release(const Assertion& released) {
  if (!is_still_owned(released)) {
    return;
  }
  StoredRecord record = read_record(released.name, Reading::locked);
  if (!may_release_key(record.ownership(), released.claimant)) {
    return;  // the read has waited for a claim
  }
  end_ownership(released.name, record, Ending::release, HistoryWriter(released.role));
  if (!flushes_late && layer(Layer::durable_claim)) {
    flush_with_this_transaction();
  }
}

}  // namespace fence
