#include "pg_ext/txn/claim_scope.h"

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/state/shard_name.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/statement_snapshot.h"
#include "pg_ext/txn/transaction.h"
#include "pg_ext/txn/transaction_state.h"

extern "C" {
#include "utils/inval.h"
}

namespace fence {

namespace {

const Reason snapshot_too_old = {
    Code::configuration,
    "cannot take over %k in a REPEATABLE READ or SERIALIZABLE transaction, whose snapshot could "
    "miss the previous owner's last writes",
    "take the key in an autocommit statement of its own, then start a transaction and call "
    "fence_assert; or use READ COMMITTED"};

const Reason too_many_keys = {
    Code::capacity, "cannot claim, renew or release more than %n keys in one transaction",
    "commit more often, or raise max_locks_per_transaction; if you "
    "choose the epochs, one oplog_metadata_upsert_many can claim them all"};

LOCKTAG own_opener_tag(uint64_t hash) { return opener_tag(hash, compat::own_transaction()); }

// An open claim takes four entries of the shared lock table. Before 19, the table has spare
// capacity beyond its nominal size, which is left to the other sessions. From 19 on it has none, so
// they keep half of it.
int64_t most_locked_keys() {
  return int64_t{max_locks_per_xact} * MaxBackends / (PG_VERSION_NUM >= 190000 ? 8 : 4);
}

bool has_room_for(int keys) {
  return int64_t{transaction_state.locked_keys} + keys <= most_locked_keys();
}

// In place of an earlier assertion of the key.
void assert_claimed(const RecordName& name, const Claimant& claimant, Mode mode, uint64_t space,
                    bool locked) {
  watch_transaction();
  const bool again = is_claimed_here(name);
  const bool marked = transaction_state.assertions.count() < most_marked;
  mark_assertion(name, claimant, marked);
  Assertion* made =
      transaction_state.assertions.add(name, claimant, GetCurrentTransactionNestLevel());
  made->mode = mode;
  made->marked = marked;
  made->claim = made->place;
  made->space = space;
  if (locked && !again) {
    count_key(made);
  }
  if (is_past_commit_check()) {
    settle_rules();
    check_mode_now(name, mode);
  }
}

}  // namespace

// A lone claim of several keys takes only two locks a key.
ClaimScope::Form ClaimScope::form_of(FunctionCallInfo call, int keys) {
  const bool first = is_alone();
  if (keys > 1 && !has_room_for(keys)) {
    return first ? Form::first_by_rows : Form::by_rows;
  }
  if (!first) {
    return Form::open;
  }
  return keys == 1 && !is_bare_call(call) ? Form::alone_asserted : Form::alone;
}

ClaimScope::ClaimScope(FunctionCallInfo call, int keys) : call_(call), form_(form_of(call, keys)) {}

// The caller has the claim queue.
void ClaimScope::show_open(uint64_t hash) const {
  if (goes_on()) {
    hold_lock_in_savepoint(own_opener_tag(hash), ExclusiveLock);
  }
  if (is_open()) {
    hold_lock_in_savepoint(any_open_claim_tag(), RowShareLock);
    hold_lock_in_savepoint(gate_tag(hash), ExclusiveLock);
  }
}

void ClaimScope::show_deadline() {
  if (honoured_ms_ > 0) {
    deadline_ = monotonic_ms() + honoured_ms_;
    hold_lock_in_savepoint(deadline_tag(deadline_), AccessShareLock);
  }
}

void ClaimScope::show_rows() const {
  hold_lock_in_savepoint(any_open_claim_tag(), RowShareLock);
  show_row_claim(row_claim_hash(GetCurrentTransactionId()));
}

void ClaimScope::check_takeover(const RecordName& name, const StoredRecord& record) const {
  if (!IsolationUsesXactSnapshot() || is_claimed_here(name) || !layer(Layer::takeover_snapshot)) {
    return;
  }
  const bool commits_at_once = is_first() || (has_claimed() && in_autocommit());
  if ((!commits_at_once || may_read_after(call_)) &&
      (record.exists || was_removed_since_snapshot(name))) {
    raise_error(about(name, snapshot_too_old));
  }
}

bool ClaimScope::lock_key(const RecordName& name, Waiting waiting, int64_t deadline,
                          const Recheck& recheck) {
  if (is_first()) {
    begin_own_transaction();
  } else {
    commit_before_report();
  }
  const auto still_needed = [&] {
    check_earlier_assertion(name);
    return recheck();
  };
  if (!enter_claim_queue(name, waiting, deadline, still_needed)) {
    return false;
  }
  hand_to_savepoint(claim_queue_tag(name.hash), ExclusiveLock);
  show_deadline();  // first, because a waiter reads it as soon as it finds the claim open
  show_open(name.hash);
  if (layer(Layer::claim_lock)) {
    hold_lock_in_savepoint(key_tag(name.hash), ExclusiveLock);
  }
  if (!wait_for_row_claim(name, waiting, deadline, still_needed)) {
    unlock_key(name);
    return false;
  }
  check_earlier_assertion(name);
  return true;
}

void ClaimScope::unlock_key(const RecordName& name) const {
  if (layer(Layer::claim_lock)) {
    let_go_in_savepoint(key_tag(name.hash), ExclusiveLock);
  }
  if (is_open()) {
    let_go_in_savepoint(gate_tag(name.hash), ExclusiveLock);
    let_go_in_savepoint(any_open_claim_tag(), RowShareLock);
  }
  let_go_in_savepoint(claim_queue_tag(name.hash), ExclusiveLock);
  if (goes_on()) {
    let_go_in_savepoint(own_opener_tag(name.hash), ExclusiveLock);
  }
  if (honoured_ms_ > 0) {
    let_go_in_savepoint(deadline_tag(deadline_), AccessShareLock);
  }
}

// An open claim only passes through. Later commits of very many keys find its gate, and a frozen
// claim blocks no other key.
void ClaimScope::lock_domain() const {
  lock_domain_for_claim();
  if (is_open() && layer(Layer::domain_lock) && layer(Layer::only_its_key)) {
    let_go(domain_tag(), RowExclusiveLock);
  }
}

void ClaimScope::unlock_domain() const {
  if (!is_open() && layer(Layer::domain_lock)) {
    let_go(domain_tag(), RowExclusiveLock);
  }
}

// A transaction that goes on leaves the rules unlocked, and its commit checks them. The space is
// noted now, because the namespace can be bound while the record is being written.
NamespaceRule ClaimScope::settle_rule(std::string_view ns) {
  if (goes_on() && !is_past_commit_check() && layer(Layer::only_its_key)) {
    AcceptInvalidationMessages();  // a purge of this key may have raised the floor during the wait
  } else {
    settle_rules();
  }
  space_ = bound_space_hash(ns);
  return namespace_rule(ns);
}

void ClaimScope::own(const RecordName& name, const Claimant& claimant, Mode mode) {
  show_deadline();  // the call may have waited since lock_key()
  if (goes_on()) {
    assert_claimed(name, claimant, mode, space_, !holds_by_rows());
  }
}

bool is_claimed_here(const RecordName& name) {
  const Assertion* found = transaction_state.assertions.find(name);
  return found != nullptr && found->is_claimed();
}

bool is_only_asserted_here(const RecordName& name) {
  const Assertion* found = transaction_state.assertions.find(name);
  return found != nullptr && !found->is_claimed();
}

Maybe<LockSecret>& lock_secret() { return transaction_state.lock_secret; }

void honour_again(int64_t duration_ms) {
  const int64_t age_ms = (GetCurrentTimestamp() - GetCurrentTransactionStartTimestamp()) / 1000;
  const int64_t deadline = further_lock_deadline(monotonic_ms(), duration_ms, age_ms);
  hold_lock_in_savepoint(deadline_tag(deadline), AccessShareLock);
}

void check_earlier_assertion(const RecordName& name) {
  const Assertion* earlier = transaction_state.assertions.find(name);
  if (earlier == nullptr || earlier->is_claimed() || !layer(Layer::claim_rechecks)) {
    return;
  }
  const StoredRecord record = read_record(name, Reading::glance);
  if (const Reason* reason = judge_owner(record.ownership(), earlier->claimant)) {
    refuse(refusal_by(record, name, earlier->claimant, *reason));
  }
  check_not_trimmed(name, record, earlier->claimant, earlier->lowest_stored);
  check_mode_now(name, earlier->mode, earlier->outside_space);
}

void check_room_for_keys(const RecordName& name, int keys) {
  if (!has_room_for(keys)) {
    raise_error(about(name, too_many_keys, most_locked_keys()));
  }
}

}  // namespace fence
