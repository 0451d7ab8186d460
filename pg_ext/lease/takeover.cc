#include "pg_ext/lease/takeover.h"

#include <algorithm>

#include "core/base/failpoint.h"
#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/delegation/delegation_queue.h"
#include "pg_ext/lock/watchdog.h"
#include "pg_ext/oplog/claim.h"
#include "pg_ext/state/failover.h"
#include "pg_ext/state/handover_store.h"
#include "pg_ext/state/lease_clock.h"
#include "pg_ext/state/lineage.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/lease_changes.h"
#include "pg_ext/txn/quorum.h"

namespace fence {

namespace {

// Time for a session to exit once it has been idle for fence.evict_after.
constexpr int64_t eviction_margin_ms = 300;

const Reason lease_missed = {
    Code::contended,
    "a failover or restore may have lost a lease on %k that runs for another %n ms",
    "pass a longer wait_ms, or retry later; an administrator can lower fence.failover_wait"};

}  // namespace

int64_t eviction_deadline() { return monotonic_ms() + settings.evict_after + eviction_margin_ms; }

NamespaceRule check_acquire_rule(const RecordName& name, const NamespaceRule& rule) {
  if (const Reason* reason = judge_acquire_rule(rule)) {
    raise_error(about(name, *reason));
  }
  return rule;
}

NamespaceRule admit_takeover(const RecordName& name) {
  check_rights_to_write(name.ns);
  check_home_for_claim(name.ns);
  check_room_for_keys(name, is_claimed_here(name) ? 0 : 1);
  return check_acquire_rule(name, namespace_rule(name.ns));
}

Takeover::Takeover(FunctionCallInfo call, const RecordName& name, int64_t lease_ms)
    : name_(name), scope_(call, 1), lease_ms_(lease_ms) {
  scope_.honour_for(Max(lease_ms, int64_t{settings.evict_after}));
}

void Takeover::hold_for_transaction(int64_t honoured_ms) {
  if (layer(Layer::lock_stays_open)) {
    scope_.keep_open();
  }
  scope_.honour_for(Max(honoured_ms, int64_t{settings.evict_after}));
}

void Takeover::keep_to_snapshot() {
  keeps_to_snapshot_ = ActiveSnapshotSet() && !is_claimed_here(name_) && layer(Layer::try_snapshot);
}

// A sweep does not count, because it removes only keys that are not in use.
bool Takeover::has_changed_hands() {
  if (!record_.exists ||
      (ItemPointerIsValid(&unchanged_) && ItemPointerEquals(&unchanged_, &record_.row))) {
    return false;
  }
  if (!is_in_snapshot(name_, record_)) {
    const StoredRecord seen = read_record_in_snapshot(name_);
    if (seen.epoch != record_.epoch || seen.writer != record_.writer ||
        seen.lives != record_.lives) {
      return true;
    }
  }
  unchanged_ = record_.row;
  return false;
}

// The record is read first, so a takeover between the two reads shows a free key, which is then
// read again under the locks.
bool Takeover::is_free() {
  record_ = read_record(name_, Reading::glance);
  // A key that is taken without a lease has seldom had one.
  has_no_lease_ = !record_.exists || (lease_ms_ == 0 && !may_have_lease(name_));
  lease_ = has_no_lease_ ? StoredLease() : read_lease(name_);
  const Record owner = record_.ownership();
  // A claim of this term has ended whatever lease the key had.
  const bool claimed_here = owner.state != RecordState::none && !owner.outdated;
  // A key that is used without leases has none to miss.
  const bool leased =
      lease_ms_ > 0 || (lease_.lease.length_ms > 0 && lease_.lease.owner.epoch == record_.epoch);
  remaining_ms_ = missed_ms_ = claimed_here || !leased ? 0 : missed_lease_ms(most_key_lease_ms);
  if (owner.state == RecordState::live && !is_released_here(name_, owner.epoch)) {
    clock_ = count_from_arrival(begin_lease_clock());
    remaining_ms_ = std::max(
        {lease_remaining_ms(owner, lease_.lease, clock_), pending_renewal_ms(name_), missed_ms_});
  }
  return remaining_ms_ == 0 && !(keeps_to_snapshot_ && has_changed_hands());
}

int64_t Takeover::free_ms() const {
  if (remaining_ms_ > 0) {
    return still_held;
  }
  const Record owner = record_.ownership();
  const int64_t now_ms = GetCurrentTimestamp() / 1000;
  Maybe<int64_t> changed_ago_ms;
  if (owner.state == RecordState::deleted) {
    changed_ago_ms = now_ms - record_.deleted_at / 1000;
  } else if (const Handover last = read_handover(name_).handover; last.describes(owner)) {
    changed_ago_ms = now_ms - last.at_ms;
  }
  return free_for_ms(owner, lease_.lease, clock_, changed_ago_ms);
}

Label Takeover::owners_label() const {
  if (remaining_ms_ == 0) {
    return {};
  }
  const Handover last = read_handover(name_).handover;
  return last.describes(record_.ownership()) ? last.label : Label();
}

Refusal Takeover::refusal(const Label& label) const {
  Refusal refusal = lease_refusal(record_.ownership(), remaining_ms_, label.view());
  if (waits_after_failover()) {
    refusal.reason = &lease_missed;
  }
  refusal.ns = name_.ns;
  refusal.key = name_.key;
  return refusal;
}

bool Takeover::blocks_the_line() const {
  return is_claimed_here(name_) || find_release(name_) != nullptr || pending_renewal_ms(name_) > 0;
}

bool Takeover::is_free_under_lock(Maybe<RecordName>* renewer) {
  const bool free = is_free();
  if (!free || has_no_lease_ || lease_.settled) {
    return free;
  }
  *renewer = find_renewer(name_, lease_);
  return !renewer->known && is_free();  // a renewer may just have committed
}

// Under the key's lock. Evicts only once no renewal can prevent the takeover: one by
// fence_renew_many shows in the lease's row, and a commit of very many keys, which locks no key,
// has to lock the lease. The domain's lock comes last, because it stalls such commits of other
// keys.
bool Takeover::lock_domain_if_free(Maybe<RecordName>* renewer) {
  const LOCKTAG lease = lease_tag(name_.hash);
  const bool evicts = find_holders(key_tag(name_.hash), AccessExclusiveLock).count > 0 &&
                      layer(Layer::acquire_evicts);
  if (evicts) {
    hold_lock_for(lease, ShareLock, settings.commit_wait);
    hand_to_savepoint(lease, ShareLock);
    if (layer(Layer::evicts_last) && !is_free_under_lock(renewer)) {
      let_go_in_savepoint(lease, ShareLock);
      return false;
    }
    check_snapshot();
    end_earlier_writers(name_, nobody, eviction_deadline());
  }
  scope_.lock_domain();
  if (evicts) {
    let_go_in_savepoint(lease, ShareLock);
  }
  if (is_free_under_lock(renewer)) {
    return true;
  }
  scope_.unlock_domain();
  return false;
}

bool Takeover::lock_if_free(Waiting waiting, int64_t deadline, const Recheck& proceed) {
  const auto still_free = [&] { return is_free() && proceed(); };
  while (scope_.lock_key(name_, waiting, deadline, still_free)) {
    Maybe<RecordName> renewer;
    if (lock_domain_if_free(&renewer)) {
      return true;
    }
    scope_.unlock_key(name_);  // before the wait, because the renewer's commit may need the lock
    if (!renewer.known || !wait_for_open_claims(renewer.value, deadline, still_free, waiting)) {
      break;
    }
  }
  return false;
}

int64_t Takeover::next_epoch() {
  check_snapshot();
  const NamespaceRule rule = check_acquire_rule(name_, scope_.settle_rule(name_.ns));
  mode_ = rule.mode;
  int64_t epoch = 0;
  const int64_t floor = std::max(rule.floor, lost_epoch_floor());
  if (const Reason* reason = mint_epoch(record_.ownership(), floor, &epoch)) {
    raise_error(refusal_by(record_, name_, nobody, *reason));
  }
  return epoch;
}

LastIdx Takeover::take(const Claimant& owner, std::string_view label) {
  const ItemPointerData lease_row = record_.exists ? lease_.row : read_lease(name_).row;
  const StoredHandover handover = read_handover(name_);
  history_.take(name_, record_, lease_.lease, handover, owner, label);
  const LastIdx last = begin_epoch(name_, owner, &record_);
  if (lease_ms_ > 0) {
    const Record owned = {RecordState::live, owner.epoch, owner.writer};
    write_lease(name_, {extend_lease(owned, {}, lease_ms_, begin_lease_clock()), lease_row});
  }
  write_takeover(name_, handover, owner.epoch, label);
  scope_.own(name_, owner, mode_);
  // Under the key's Exclusive lock, whoever else holds it has asserted an earlier epoch.
  watch_earlier_owners(name_, find_holders(key_tag(name_.hash), AccessExclusiveLock),
                       TakeoverState::uncommitted);
  FENCE_FAILPOINT("claim.stored");
  note_ownership_change();
  if (layer(Layer::durable_claim)) {
    flush_with_this_transaction();
  }
  return last;
}

}  // namespace fence
