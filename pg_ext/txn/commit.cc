#include "pg_ext/txn/commit.h"

#include "core/base/layer.h"
#include "pg_ext/base/clock.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/engine/key_lock.h"
#include "pg_ext/engine/relations.h"
#include "pg_ext/txn/commit_check.h"
#include "pg_ext/txn/commit_locks.h"

extern "C" {
#include "access/xlog.h"
#include "utils/guc.h"
}

namespace fence {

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
  for (int i = 0; i < released.count(); ++i) {
    const Assertion& one = released[i];
    if (!many) {
      locks->add_past_idle(key_tag(one.name.hash), ExclusiveLock);
    } else if (i == 0 || !(one.claimant.writer == released[i - 1].claimant.writer)) {
      locks->add_past_idle(holder_tag(one.claimant.writer), ExclusiveLock);
    }
  }
  if (released.count() > 0) {
    locks->add(domain_tag(), many ? ShareLock : RowExclusiveLock);
    locks->add_past_idle(renewals_tag(), RowExclusiveLock);
  }
}

// Share on all asserted keys (see commit_lock).
void lock_all(const Assertions& asserted, const Assertions& released, bool many, int64_t deadline) {
  bool any_trims = false;
  CommitLocks locks(asserted.count() + released.count() + 3);
  for (int i = 0; i < asserted.count(); ++i) {
    const bool trims = shuts_out_appends(asserted[i].trims);
    any_trims = any_trims || trims;
    if (asserted[i].name.kind == Kind::delegation && !many) {
      locks.add_past_idle(key_tag(asserted[i].name.hash), ShareLock);
    } else if (!many || trims) {
      locks.add(key_tag(asserted[i].name.hash), commit_lock(trims));
    }
  }
  add_released(released, &locks);
  if (many) {
    locks.add(domain_tag(), ShareLock);
  } else if (any_trims) {
    locks.add(trims_tag(), RowExclusiveLock);
  }
  locks.hold_all(deadline);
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
  CommitCheck check;
  for (int i = 0; i < asserted.count(); ++i) {
    CHECK_FOR_INTERRUPTS();
    Assertion& one = asserted[i];
    check_mode_now(one.name, one.mode, one.outside_space);
    one.row = check.judge(one.name, one.claimant, check_of(one)).row;
  }
  check.end();
  if (synchronous_commit > SYNCHRONOUS_COMMIT_OFF && XactLastRecEnd != InvalidXLogRecPtr) {
    XLogFlush(XactLastRecEnd);
  }
}

// modes_known: nothing about them has changed since they were looked at.
void check_assertions(const Assertions& asserted, bool modes_known) {
  CommitCheck check;
  for (int i = 0; i < asserted.count(); ++i) {
    const Assertion& one = asserted[i];
    if (!modes_known) {
      check_mode_now(one.name, one.mode, one.outside_space);
    }
    check.settle(one.name, one.claimant, check_of(one));
  }
  check.end();
}

}  // namespace

bool lock_and_check(const Assertions& asserted, const Assertions& released) {
  if (asserted.empty() && released.empty()) {
    return false;
  }
  mute_chatter();
  const bool many = asserted.count() > most_marked;
  const uint64_t before = settings_generation();
  const int64_t deadline = monotonic_ms() + settings.commit_wait;
  if (many) {
    prepare_for_domain_lock(asserted);
  }
  lock_all(asserted, released, many, deadline);
  settle_rules();
  check_assertions(asserted, many && before == settings_generation());
  return many;
}

}  // namespace fence
