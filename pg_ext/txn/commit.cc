#include "pg_ext/txn/commit.h"

#include "core/base/layer.h"
#include "core/oplog/append.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/call/evidence.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/state/entry_store.h"
#include "pg_ext/state/key_content.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/state/shard_name.h"
#include "pg_ext/table/relations.h"
#include "pg_ext/txn/claim_scope.h"
#include "pg_ext/txn/feature_hooks.h"
#include "pg_ext/txn/lease_changes.h"

extern "C" {
#include "access/xlog.h"
#include "utils/guc.h"
}

namespace fence {

FeatureHooks feature_hooks;

CommitLocks::CommitLocks(int capacity)
    : all_(static_cast<Wanted*>(MemoryContextAllocHuge(
          TopTransactionContext, sizeof(Wanted) * static_cast<Size>(capacity)))) {}

bool CommitLocks::try_hold(int i) const { return try_hold_lock(all_[i].tag, all_[i].mode); }

void CommitLocks::let_go(int i) const { fence::let_go(all_[i].tag, all_[i].mode); }

void CommitLocks::let_go_all() const {
  for (int i = 0; i < count_; ++i) {
    let_go(i);
  }
}

void CommitLocks::wait_for(int i, int64_t deadline, const Recheck& recheck) const {
  const LOCKTAG& tag = all_[i].tag;
  const RecordName name = all_[i].name != nullptr ? *all_[i].name : RecordName();
  if (tag.locktag_field4 == tag_domain && all_[i].mode == ShareLock) {
    hold_domain_until(deadline);
    return;
  }
  if (all_[i].past_idle) {
    hold_lock_past_idle(tag, all_[i].mode, name, deadline);
    return;
  }
  if (tag.locktag_field4 == tag_key) {
    hold_key_for_commit(name, all_[i].mode, deadline, recheck);
    return;
  }
  const int64_t left = deadline - monotonic_ms();
  hold_lock_for(tag, all_[i].mode, static_cast<int>(left > 1 ? left : 1));
}

void CommitLocks::hold_all(int64_t deadline, const Recheck& recheck) {
  int held_out_of_order = -1;  // the one that was waited for
  for (int i = 0; i < count_; ++i) {
    if (i == held_out_of_order || try_hold(i)) {
      continue;
    }
    for (int j = 0; j < count_; ++j) {
      if (j < i || j == held_out_of_order) {
        let_go(j);
      }
    }
    wait_for(i, deadline, recheck);
    held_out_of_order = i;
    i = -1;
  }
}

namespace {

// A shard, under Share of its space, or a delegation, under Share of its key: neither moves any
// more.
void judge_other_now(const RecordName& name, const Claimant& claimant, const FinalCheck& check) {
  const Refusal refusal =
      name.kind == Kind::delegation
          ? feature_hooks.recheck_delegation(name, {claimant.writer, check.token})
          : feature_hooks.recheck_shard(name.ns, shard_of_text(name.key), claimant);
  if (refusal.refused()) {
    log_refusal(refusal);
    raise_error(refusal);
  }
}

void judge_key(const RecordName& name, const StoredRecord& record, const Claimant& claimant) {
  const Reason* reason = judge_owner(record.ownership(), claimant);
  if (reason != nullptr) {
    const Refusal refusal = refusal_by(record, name, claimant, *reason);
    log_refusal(refusal);
    raise_error(refusal);
  }
}

}  // namespace

void check_mode_now(const RecordName& name, Mode mode, bool outside_space) {
  if (name.kind != Kind::key) {
    return;
  }
  const NamespaceRule rule = namespace_rule(name.ns);
  const bool changed = rule.mode != mode || (outside_space && rule.in_space);
  if (changed && layer(Layer::mode_check)) {
    raise_error(about(name, reasons::mode_changed));
  }
}

// What a savepoint has taken back is still the lowest that was stored: the rows tell.
void check_not_trimmed(const RecordName& name, const StoredRecord& record, const Claimant& claimant,
                       const Maybe<int64_t>& lowest_stored) {
  if (!lowest_stored.known || lowest_stored.value > record.trimmed || !layer(Layer::trim_check)) {
    return;
  }
  const int64_t lost = find_own_stored(name, claimant.epoch, lowest_stored.value, record.trimmed);
  if (lost >= 0) {
    Refusal refusal = refusal_by(record, name, claimant, reasons::below_trim);
    refusal.number = lost;
    raise_error(refusal);
  }
}

StoredRecord CommitCheck::judge(const RecordName& name, const Claimant& claimant,
                                const FinalCheck& check) {
  if (name.kind != Kind::key) {
    judge_other_now(name, claimant, check);
    return {};
  }
  const StoredRecord record = records_.read(name, check.row);
  judge_key(name, record, claimant);
  check_not_trimmed(name, record, claimant, check.lowest_stored);
  return record;
}

void CommitCheck::settle(const RecordName& name, const Claimant& claimant,
                         const FinalCheck& check) {
  StoredRecord record = judge(name, claimant, check);
  if (record.changing) {
    end();
    wait_for_row_claim(name, Waiting::writer, monotonic_ms() + settings.commit_wait);
    record = judge(name, claimant, check);
  }
  if (check.trims) {
    end();  // a page is not pruned while it is being read
    fold_trim_marks(name, record);
  }
}

bool shuts_out_appends(bool trims) { return trims && layer(Layer::trim_check); }

void settle_rules() { hold_table_for(relations().ns.table, RowShareLock, settings.commit_wait); }

namespace {

LOCKMODE commit_lock(bool trims) { return shuts_out_appends(trims) ? ExclusiveLock : ShareLock; }

// Messages of this level go out at once, and a client that reads none would stop the
// commit while it holds the locks. Until the end of the transaction.
void mute_chatter() {
  if (client_min_messages < NOTICE) {
    set_config_option("client_min_messages", "notice", PGC_USERSET, PGC_S_SESSION, GUC_ACTION_LOCAL,
                      true, 0, false);
  }
}

FinalCheck check_of(const Assertion& assertion) {
  return {assertion.mode, assertion.lowest_stored, assertion.trims, assertion.row, assertion.token};
}

// Of what is given back: after the commits under it, and beside no grant and no renewal. Of very
// many those who commit are not waited for; see give_back().
void add_released(const Assertions& released, CommitLocks* locks) {
  const bool many = released.count() > most_marked;
  const Assertion* last_lock = nullptr;
  bool any_key = false;
  for (int i = 0; i < released.count(); ++i) {
    CHECK_FOR_INTERRUPTS();
    const Assertion& one = released[i];
    if (one.name.kind == Kind::key) {
      if (!is_claimed_here(one.name) && is_still_owned(one)) {
        locks->add(key_tag(one.name.hash), ExclusiveLock, &one.name);
        any_key = true;
      }
      continue;
    }
    if (!many) {
      locks->add_past_idle(key_tag(one.name.hash), ExclusiveLock, &one.name);
    } else if (last_lock == nullptr || !(one.claimant.writer == last_lock->claimant.writer)) {
      locks->add_past_idle(holder_tag(one.claimant.writer), ExclusiveLock);
    }
    last_lock = &one;
  }
  if (any_key) {
    locks->add(domain_tag(), RowExclusiveLock);
  }
  if (last_lock != nullptr) {
    locks->add(domain_tag(), many ? ShareLock : RowExclusiveLock);
    locks->add_past_idle(renewals_tag(), RowExclusiveLock);
  }
}

// A key that the transaction has claimed is locked already, and nobody else has changed it.
bool needs_check(const Assertion& assertion) {
  return !assertion.replaced && !assertion.is_claimed();
}

// Without the locks: it spares a stale transaction the wait, and finds where each record is.
void judge_all(const Assertions& asserted) {
  CommitCheck check;
  for (int i = 0; i < asserted.count(); ++i) {
    CHECK_FOR_INTERRUPTS();
    Assertion& one = asserted[i];
    if (needs_check(one)) {
      check_mode_now(one.name, one.mode, one.outside_space);
      one.row = check.judge(one.name, one.claimant, check_of(one)).row;
    }
  }
  check.end();
}

// Under Share of the domain, which open claims do not hold but must pass.
const Assertion* find_claimed_elsewhere(const Assertions& asserted) {
  const bool any = find_holders(any_open_claim_tag(), ExclusiveLock).count > 0;
  for (int i = 0; any && layer(Layer::gate_probe) && i < asserted.count(); ++i) {
    CHECK_FOR_INTERRUPTS();
    const Assertion& one = asserted[i];
    if (needs_check(one) && one.name.kind == Kind::key && has_open_claim(one.name.hash)) {
      return &one;
    }
  }
  return nullptr;
}

// Share on all asserted keys (see commit_lock).
CommitLocks lock_all(const Assertions& asserted, const Assertions& released, bool many,
                     int64_t deadline) {
  bool any_trims = false;
  CommitLocks locks(2 * asserted.count() + released.count() + 4);
  for (int i = 0; i < asserted.count(); ++i) {
    const Assertion& one = asserted[i];
    if (!needs_check(one)) {
      continue;
    }
    const bool trims = shuts_out_appends(one.trims);
    any_trims = any_trims || trims;
    if (one.name.kind == Kind::delegation && !many) {
      locks.add_past_idle(key_tag(one.name.hash), ShareLock, &one.name);
    } else if (!many || trims) {
      locks.add(key_tag(one.name.hash), commit_lock(trims), &one.name);
    }
    if (one.renew_ms > 0) {
      locks.add(lease_tag(one.name.hash), ExclusiveLock);
    }
  }
  add_released(released, &locks);
  if (many) {
    locks.add(domain_tag(), ShareLock);
  } else if (any_trims) {
    locks.add(trims_tag(), RowExclusiveLock);
  }
  const auto recheck = [&] {
    judge_all(asserted);
    return true;
  };
  locks.hold_all(deadline, recheck);
  while (const Assertion* claimed = many ? find_claimed_elsewhere(asserted) : nullptr) {
    locks.let_go_all();
    wait_for_open_claims(claimed->name, deadline, recheck);
    locks.hold_all(deadline, recheck);
  }
  return locks;
}

// While this is held nothing else is waited for but the locks of lock_all, and nobody
// who waits for it holds one of these.
void lock_out_trims(const Assertions& asserted) {
  bool needed = false;
  bool trims = false;
  for (int i = 0; i < asserted.count(); ++i) {
    trims = trims || shuts_out_appends(asserted[i].trims);
    needed = needed || trims || asserted[i].lowest_stored.known;
  }
  if (needed && layer(Layer::trim_check)) {
    hold_lock_for(trims_tag(), trims ? ShareRowExclusiveLock : ShareLock, settings.commit_wait);
  }
}

// Claims of all keys wait for the end of this commit: all that can be done before it is done
// without the lock. What is stale is refused, each record is looked for, so
// that only its place has to be looked at again, and what was written is flushed.
void prepare_for_domain_lock(const Assertions& asserted) {
  lock_out_trims(asserted);
  judge_all(asserted);
  if (synchronous_commit > SYNCHRONOUS_COMMIT_OFF && XactLastRecEnd != InvalidXLogRecPtr) {
    XLogFlush(XactLastRecEnd);
  }
}

// An asserted claim holds no lock on the rules of its namespace.
void settle_claimed(const Assertion& claimed) {
  check_mode_now(claimed.name, claimed.mode);
  if (bound_space_hash(claimed.name.ns) != claimed.space && layer(Layer::claim_rule)) {
    raise_error(about(claimed.name, reasons::mode_changed));
  }
}

// modes_known: nothing about them has changed since they were looked at. Returns what
// find_row_claim() says of the first key that is held so; nothing if all are the transaction's.
Maybe<RecordName> check_assertions(const Assertions& asserted, bool modes_known) {
  CommitCheck check;
  for (int i = 0; i < asserted.count(); ++i) {
    CHECK_FOR_INTERRUPTS();
    const Assertion& one = asserted[i];
    if (needs_check(one)) {
      if (!modes_known) {
        check_mode_now(one.name, one.mode, one.outside_space);
      }
      if (check.judge(one.name, one.claimant, check_of(one)).changing) {
        check.end();
        if (const Maybe<RecordName> claim = find_row_claim(one.name); claim.known) {
          return claim;
        }
        check.judge(one.name, one.claimant, check_of(one));  // it may just have committed
      }
    } else if (!one.replaced) {
      settle_claimed(one);
    }
  }
  check.end();
  return {};
}

void fold_trims(const Assertions& asserted) {
  for (int i = 0; i < asserted.count(); ++i) {
    if (asserted[i].trims && !asserted[i].replaced) {
      fold_trim_marks(asserted[i].name, read_record(asserted[i].name, Reading::locked));
    }
  }
}

}  // namespace

bool lock_and_check(const Assertions& asserted, const Assertions& released) {
  if (asserted.empty() && released.empty()) {
    return false;
  }
  mute_chatter();
  int to_lock = 0;
  for (int i = 0; i < asserted.count(); ++i) {
    to_lock += needs_check(asserted[i]) ? 1 : 0;
  }
  const bool many = to_lock > most_marked;
  const uint64_t before = settings_generation();
  const int64_t deadline = monotonic_ms() + settings.commit_wait;
  if (many) {
    prepare_for_domain_lock(asserted);
  }
  for (;;) {
    const CommitLocks locks = lock_all(asserted, released, many, deadline);
    settle_rules();
    const Maybe<RecordName> claim =
        check_assertions(asserted, many && before == settings_generation());
    if (!claim.known) {
      break;
    }
    locks.let_go_all();  // the claim may need them for its next keys
    wait_for_open_claims(claim.value, deadline);
  }
  fold_trims(asserted);
  return many;
}

}  // namespace fence
