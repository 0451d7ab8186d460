#include "pg_ext/txn/transaction.h"

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/lock/watchdog.h"
#include "pg_ext/state/shard_name.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/assertions.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/commit.h"
#include "pg_ext/txn/feature_hooks.h"
#include "pg_ext/txn/lease_changes.h"
#include "pg_ext/txn/quorum.h"
#include "pg_ext/txn/released_locks.h"
#include "pg_ext/txn/transaction_state.h"
#include "pg_ext/txn/whole_transaction.h"

namespace fence {

TransactionState transaction_state;

namespace {

TransactionState& state = transaction_state;

const Reason not_prepared = {
    Code::cannot_prepare,
    "cannot prepare a transaction that has fenced writes or assertions, because ownership cannot "
    "be checked at COMMIT PREPARED",
    "repeat the transaction, which was rolled back, and end it with COMMIT"};

KeptRefusal first_refusal;
bool seen_a_transaction_end = false;

void check_at_commit();

void raise_if_doomed() {
  if (state.doomed && layer(Layer::doom)) {
    raise_doomed(first_refusal.get());
  }
}

// Registered when the library is loaded and for good, so it is called in every commit,
// after those of other libraries.
void on_transaction_end(XactEvent event, void*) {
  switch (event) {
    case XACT_EVENT_PRE_COMMIT:
      check_at_commit();
      break;
    case XACT_EVENT_PRE_PREPARE:
      raise_if_doomed();
      if (has_used_keys() && layer(Layer::prepare_check)) {
        raise_error(not_prepared);
      }
      break;
    default:
      if (state.watched) {
        if (event == XACT_EVENT_COMMIT) {
          wake_for(state.released);
        }
        finish_quorum(event == XACT_EVENT_COMMIT);
        leave_first_place();
      }
      if (event == XACT_EVENT_COMMIT) {
        watchdog_commit();
      } else {
        watchdog_rollback();
      }
      state = TransactionState();
      seen_a_transaction_end = true;
      break;
  }
}

// A rollback removes the savepoint's writes, so the commit need not check their assertions.
void on_savepoint_end(SubXactEvent event, SubTransactionId savepoint, SubTransactionId, void*) {
  if (event == SUBXACT_EVENT_ABORT_SUB) {
    watchdog_rollback(savepoint);
    undo_repeat(savepoint);
    state.assertions.drop_level(GetCurrentTransactionNestLevel(), [](const Assertion& gone) {
      state.locked_keys -= gone.counted ? 1 : 0;
      if (gone.place == state.doomed_claim && layer(Layer::claim_dooms)) {
        state.doomed = false;
        state.doomed_claim = -1;
      }
      if (gone.marked) {
        const uint64_t mark = mark_hash(gone.name);
        let_go(key_tag(mark), AccessShareLock);
        let_go(claimant_tag(mark, gone.claimant), AccessShareLock);
      }
    });
    state.released.drop_level(GetCurrentTransactionNestLevel(), [](const Assertion& gone) {
      state.locked_keys -= gone.counted ? 1 : 0;
    });
  } else if (event == SUBXACT_EVENT_COMMIT_SUB) {
    state.assertions.release_level(GetCurrentTransactionNestLevel());
    state.released.release_level(GetCurrentTransactionNestLevel());
  }
}

// To the end of the transaction, whatever becomes of savepoints.
void mark_many() {
  if (!state.marked_many) {
    hold_lock(many_tag(), AccessShareLock);
    state.marked_many = true;
  }
}

// A library that runs SQL in its own callback at commit may be the first to use ours in
// the session. Then on_transaction_end is not in the list that the server goes through.
bool may_be_unwatched_commit() { return !seen_a_transaction_end && !runs_a_client_statement(); }

Refusal about_asserted(const RecordName& name, const Reason& reason) {
  if (name.kind == Kind::key) {
    return about(name, reason);
  }
  Refusal refusal;
  refusal.reason = &reason;
  refusal.space = name.ns;
  refusal.shard = shard_of_text(name.key);
  return refusal;
}

void check_at_commit() {
  if (state.committing || !state.watched) {
    state.committing = true;
    return;  // there is nothing, or what was asserted since was checked at once
  }
  raise_if_doomed();
  // At a procedure's COMMIT the current context lasts as long as the procedure.
  MemoryContext outer = MemoryContextSwitchTo(TopTransactionContext);
  if (layer(Layer::commit_check)) {
    state.covers_all_keys = lock_and_check(state.assertions, state.released);
    if (!state.unfenced.empty()) {
      settle_rules();
    }
    for (int i = 0; i < state.unfenced.count(); ++i) {
      check_mode_now(state.unfenced[i].name, state.unfenced[i].mode);
    }
  }
  check_whole_transaction();
  note_unflushed(state.assertions);
  for (int i = 0; i < state.assertions.count(); ++i) {
    const Assertion& one = state.assertions[i];
    // The renewal of a released key would evict a batch renewal for nothing.
    if (one.renew_ms > 0 && !one.replaced && !is_released_here(one.name, one.claimant.epoch)) {
      store_renewal(one);
    }
  }
  give_back(state.released, state.assertions);
  prepare_quorum();
  MemoryContextSwitchTo(outer);
  state.committing = true;
}

// The same for one key alone, after or without the check at commit.
void check_owner_now(const RecordName& name, const Claimant& claimant, const FinalCheck& check,
                     CommitCheck* last) {
  const auto recheck = [&] {
    last->judge(name, claimant, check);
    last->end();
    return true;
  };
  if (shuts_out_appends(check.trims)) {
    CommitLocks locks(2);
    locks.add(key_tag(name.hash), ExclusiveLock, &name);
    locks.add(trims_tag(), RowExclusiveLock);
    locks.hold_all(monotonic_ms() + settings.commit_wait, recheck);
  } else if (state.covers_all_keys) {
    wait_for_open_claims(name, monotonic_ms() + settings.commit_wait, recheck);
  } else if (!try_hold_lock(key_tag(name.hash), ShareLock)) {
    last->end();  // the claim wants to prune the page
    hold_key_for_commit(name, ShareLock, monotonic_ms() + settings.commit_wait, recheck);
  }
  settle_rules();
  check_mode_now(name, check.mode);
  last->settle(name, claimant, check);
  if (name.kind == Kind::delegation) {
    ForceSyncCommit();  // it is too late for note_unflushed()
  }
}

}  // namespace

void watch_transaction() {
  if (!state.watched) {
    stay_first(check_at_commit);
    state.watched = true;
  }
}

void mark_assertion(const RecordName& name, const Claimant& claimant, bool by_name) {
  if (by_name) {
    const uint64_t hash = mark_hash(name);
    hold_lock(claimant_tag(hash, claimant), AccessShareLock);
    hold_lock(key_tag(hash), AccessShareLock);
  } else {
    mark_many();
  }
}

void count_key(Assertion* assertion) {
  assertion->counted = true;
  ++state.locked_keys;
}

bool is_past_commit_check() { return state.committing || may_be_unwatched_commit(); }

void give_back_if_committing() {
  if (is_past_commit_check()) {
    state.covers_all_keys = lock_and_check({}, state.released) || state.covers_all_keys;
    give_back(state.released, state.assertions);
  }
}

void watch_transactions() {
  RegisterXactCallback(on_transaction_end, nullptr);
  RegisterSubXactCallback(on_savepoint_end, nullptr);
}

void check_not_doomed() {
  if (state.doomed && layer(Layer::doom_early)) {
    raise_doomed(first_refusal.get());
  }
}

void refuse(const Refusal& refusal) {
  if (refusal.dooms()) {
    watch_transaction();
    const Assertion* about = refusal.concerns_only_its_key()
                                 ? state.assertions.find_key(refusal.ns, refusal.key)
                                 : nullptr;
    state.doomed_claim = about != nullptr && !state.doomed ? about->claim : -1;
    state.doomed = true;
    first_refusal.keep(refusal);
    log_refusal(refusal);  // last: it may end in the error of a cancel
  }
  raise_error(refusal);
}

bool has_assertions() { return !state.assertions.empty(); }

bool has_used_keys() {
  return !state.assertions.empty() || !state.unfenced.empty() || !state.released.empty() ||
         state.claimed || state.shuts_out || state.renews_rows || state.awaits_standbys;
}

const Claimant* find_asserted(std::string_view ns, std::string_view key, bool outside_space) {
  Assertion* found = state.assertions.find_key(ns, key);
  if (found == nullptr || found->claimant.unfenced()) {  // a delete without an epoch opens no row
    return nullptr;
  }
  found->outside_space = found->outside_space || outside_space;
  return &found->claimant;
}

bool is_asserted_by(const RecordName& name, const Claimant& claimant) {
  const Assertion* found = state.assertions.find(name);
  return found != nullptr && found->claimant.epoch == claimant.epoch &&
         found->claimant.writer == claimant.writer;
}

// Judged again with each statement that writes: who has lost the key must not take the locks of
// rows with him until he commits.
bool is_lock_asserted(std::string_view scope, std::string_view key) {
  Assertion* found = state.assertions.find_lock(scope, key);
  const CommandId command = GetCurrentCommandId(false);
  if (found != nullptr && found->judged_at != command && layer(Layer::commit_check)) {
    const Refusal refusal =
        feature_hooks.recheck_delegation(found->name, {found->claimant.writer, found->token});
    if (refusal.refused()) {
      refuse(refusal);
    }
    found->judged_at = command;
  }
  return found != nullptr;
}

bool is_shard_asserted(std::string_view space, int shard) {
  return state.assertions.contains_shard(space, shard);
}

bool has_trimmed() { return state.trims; }

bool has_claimed() { return state.claimed; }

void note_claim() {
  watch_transaction();
  state.claimed = true;
}

void assert_owner(const RecordName& name, const Claimant& claimant, Mode mode, const Token& token) {
  const Assertion* earlier = state.assertions.find(name);
  if (earlier != nullptr && earlier->is_claimed()) {
    return;  // the record cannot change, and the caller checks the claimant against it next
  }
  if (earlier != nullptr) {
    const Reason* reason = judge_same_epoch(earlier->claimant.epoch, claimant.epoch);
    // Of two tenures the first is lost, and refused as that by the next write or the commit.
    if (reason != nullptr && name.kind != Kind::delegation) {
      Refusal refusal = about_asserted(name, *reason);
      refusal.asserted_epoch = claimant.epoch;
      refusal.stored_epoch = earlier->claimant.epoch;
      refuse(refusal);
    }
    if (earlier->claimant.writer == claimant.writer) {
      return;
    }
  }
  watch_transaction();
  const bool marked = earlier != nullptr ? earlier->marked : state.assertions.count() < most_marked;
  // A second writer of one epoch is about to be refused, and no ROLLBACK TO would undo its marks.
  if (earlier == nullptr || name.kind == Kind::delegation) {
    mark_assertion(name, claimant, marked);
  }
  if (earlier == nullptr) {
    Assertion* made = state.assertions.add(name, claimant, GetCurrentTransactionNestLevel());
    made->mode = mode;
    made->marked = marked;
    made->token = token;
  }
  if (is_past_commit_check()) {
    // Another library runs SQL while it commits: our own check is over, or never comes.
    FinalCheck check;
    check.mode = mode;
    check.token = token;
    check_owner_finally(name, claimant, check);
  }
}

void give_back_with_commit(const RecordName& name, const Holding& by) {
  if (state.released.find(name) != nullptr) {
    return;
  }
  watch_transaction();
  const Claimant holder = {0, by.holder};
  state.released.add(name, holder, GetCurrentTransactionNestLevel())->token = by.token;
  give_back_if_committing();
}

void check_at_commit_too(const RecordName& name, const FinalCheck& check) {
  Assertion* assertion = state.assertions.find(name);
  if (assertion == nullptr) {
    return;
  }
  const bool lower =
      !assertion->lowest_stored.known || check.lowest_stored.value < assertion->lowest_stored.value;
  if (check.lowest_stored.known && lower) {
    assertion->lowest_stored = check.lowest_stored;
  }
  assertion->trims = assertion->trims || check.trims;
  state.trims = state.trims || check.trims;
  assertion->row = check.row;
  if (is_past_commit_check()) {
    check_owner_finally(name, assertion->claimant, check);
  }
}

void check_nothing_trimmed(const RecordName& name, const StoredRecord& record) {
  const Assertion* assertion = state.assertions.find(name);
  if (assertion != nullptr) {
    check_not_trimmed(name, record, assertion->claimant, assertion->lowest_stored);
  }
}

void check_owner_finally(const RecordName& name, const Claimant& claimant, const FinalCheck& check,
                         CommitCheck last) {
  if (layer(Layer::bare_check)) {
    check_owner_now(name, claimant, check, &last);
  }
  last.end();
}

void shut_out_unfenced(const RecordName& name) {
  watch_transaction();
  state.shuts_out = true;  // the lock stays also where a savepoint takes the write back
  hold_lock_for(unfenced_tag(name.hash), ShareLock, settings.commit_wait);
}

void write_without_epoch(const RecordName& name, Mode mode) {
  if (state.unfenced.find(name) != nullptr) {
    return;
  }
  watch_transaction();
  lock_for_unfenced(name);
  // Not of a savepoint: the locks are not, either.
  state.unfenced.add(name, nobody, 1)->mode = mode;
  if (is_past_commit_check()) {
    settle_rules();
    check_mode_now(name, mode);
  }
}

}  // namespace fence
