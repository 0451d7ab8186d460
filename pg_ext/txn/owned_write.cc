#include "pg_ext/txn/owned_write.h"

#include "core/base/layer.h"
#include "core/oplog/value.h"
#include "core/protect/protection.h"
#include "pg_ext/base/settings.h"
#include "pg_ext/lock/key_lock.h"
#include "pg_ext/lock/watchdog.h"
#include "pg_ext/state/key_content.h"
#include "pg_ext/state/lease_store.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/txn/access.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/claim_scope.h"

namespace fence {

namespace {

NamespaceRule judge_rule(const OwnerCall& call, const NamespaceRule& rule, ModeRule judge) {
  const Reason* reason =
      judge_call_mode(judge, rule.mode, !call.claimant.unfenced(), call.writer_sound);
  if (reason != nullptr) {
    raise_error(about(call.name, *reason));
  }
  return rule;
}

// Keeps those that hold a lock that conflicts with the mode, or those that do not.
void keep_by_lock(Holders* holders, const LOCKTAG& tag, LOCKMODE mode, bool conflicting) {
  if (holders->count > 0) {
    const Holders found = find_holders(tag, mode);
    keep_holders(holders, [&](const VirtualTransactionId& id) {
      return contains(found, id) == conflicting;
    });
    pfree(found.ids);
  }
}

// Its own, or that of its executor.
bool has_lease(const OwnerCall& call) {
  return (namespace_rule(call.name.ns).in_space && layer(Layer::shard_evicts)) ||
         read_lease(call.name).lease.owner.writer == call.claimant.writer;
}

// The record is read after the list was made, so that nobody in it is a successor.
void watch_unless_superseded(const OwnerCall& call, const Holders& others) {
  const StoredRecord record = read_record(call.name, Reading::glance);
  if (!record.changing && judge_owner(record.ownership(), call.claimant) == nullptr) {
    watch_earlier_owners(
        call.name, others,
        is_claimed_here(call.name) ? TakeoverState::uncommitted : TakeoverState::committed);
  }
}

}  // namespace

Holders find_other_owners(const OwnerCall& call) {
  const uint64_t hash = mark_hash(call.name);
  Holders others = find_holders(key_tag(hash), AccessExclusiveLock);
  keep_by_lock(&others, claimant_tag(hash, call.claimant), AccessExclusiveLock, false);
  // Not commits or claims, nor one that has unlocked the key since the first list.
  keep_by_lock(&others, key_tag(hash), RowExclusiveLock, false);
  keep_by_lock(&others, key_tag(hash), AccessExclusiveLock, true);
  return others;
}

void check_writer(const OwnerCall& call) {
  if (!call.writer_sound) {
    check_mode(call);
  }
}

NamespaceRule check_mode(const OwnerCall& call) {
  return judge_rule(call, namespace_rule(call.name.ns), judge_mode);
}

NamespaceRule check_owner_mode(const OwnerCall& call) {
  return judge_rule(call, namespace_rule(call.name.ns), judge_owner_mode);
}

StoredRecord assert_and_check(const OwnerCall& call, Mode mode) {
  assert_owner(call.name, call.claimant, mode);
  const StoredRecord record = read_record(call.name, Reading::unlocked);
  const Reason* reason = judge_owner(record.ownership(), call.claimant);
  if (reason != nullptr) {
    refuse(refusal_by(record, call.name, call.claimant, *reason));
  }
  FinalCheck check;
  check.mode = mode;
  check.row = record.row;
  check_at_commit_too(call.name, check);
  // The session that acquired the key watches them too, but it may have disconnected. An owner at a
  // chosen epoch decides by itself, with fence_drain and fence_evict.
  const Holders others = find_other_owners(call);
  if (others.count > 0 && has_lease(call)) {
    watch_unless_superseded(call, others);
  }
  return record;
}

// In a pipeline that began without BEGIN nobody can tell that anything follows.
void check_in_block(const RecordName& name) {
  // Inside a PL/pgSQL EXCEPTION block the server reports a transaction block even in autocommit
  // mode. That is safe: the assertion is checked when the statement commits.
  if (!may_go_on() && layer(Layer::assert_inside)) {
    raise_error(about(name, reasons::assert_outside));
  }
}

void assert_in_block(const OwnerCall& call) {
  check_rights_to_write(call.name.ns);
  check_in_block(call.name);
  const Mode mode = check_owner_mode(call).mode;
  check_home_for_write(call.name.ns);
  assert_and_check(call, mode);
}

void watch_other_owners(const OwnerCall& call) {
  const Holders others = find_other_owners(call);
  if (others.count > 0) {
    watch_unless_superseded(call, others);
  }
  pfree(others.ids);
}

OwnedWrite::OwnedWrite(FunctionCallInfo call, const OwnerCall& owner) : owner_(owner) {
  check_may_write(owner.name.ns);
  rule_ = check_mode(owner);
  if (owner.claimant.unfenced()) {
    write_without_epoch(owner.name, rule_.mode);
    commit_before_report();
    return;
  }
  // A policy may write, and leave triggers to the commit.
  bare_ = call != nullptr && !relations().entry_is_secured && is_bare_call(call);
  if (!bare_) {
    assert_owner(owner.name, owner.claimant, rule_.mode);
    commit_before_report();
  }
  if (rule_.mode == Mode::optional) {
    // Before the record is read: it says where entries without an epoch may stand.
    shut_out_unfenced(owner.name);
  }
}

const Reason* OwnedWrite::judge() {
  if (bare_) {
    record_ = last_.read(owner_.name);
  }
  if (!bare_ || !record_.exists) {
    record_ =
        read_record(owner_.name, owner_.claimant.unfenced() ? Reading::locked : Reading::unlocked);
  }
  return judge_owner(record_.ownership(), owner_.claimant);
}

void OwnedWrite::check_owner() {
  const Reason* reason = judge();
  if (reason != nullptr) {
    refuse(refusal_by(record_, owner_.name, owner_.claimant, *reason));
  }
}

// Without claims nothing has folded the marks that a dump of an earlier build brings.
int64_t OwnedWrite::trimmed() const {
  return has_trimmed() || owner_.claimant.unfenced() ? find_trimmed(owner_.name, record_)
                                                     : record_.trimmed;
}

LogEnd OwnedWrite::find_end(int64_t likely_last) const {
  return find_log_end(owner_.name, record_, likely_last);
}

void OwnedWrite::exclude_other_sessions() const {
  hold_lock_in_savepoint(claimant_tag(owner_.name.hash, owner_.claimant), ExclusiveLock);
}

// What is left of an earlier life has epochs up to its floor.
void OwnedWrite::give_life() {
  if (record_.lives) {
    return;
  }
  begin_life(record_.epoch < INT64_MAX ? record_.epoch + 1 : record_.epoch, &record_);
  record_.exists = true;
  record_.lives = true;
  record_.writer = nobody.writer;
  record_.published = Maybe<Seal>();
  write_record(owner_.name, record_);
  check_owner();  // reads it again: there is a row to be changed now
}

void OwnedWrite::note_unfenced_entry(int64_t idx) {
  if (idx > record_.tail_at_claim) {
    record_.tail_at_claim = idx;
    write_record(owner_.name, record_);
    check_owner();
  }
}

bool OwnedWrite::change_value(std::string_view value_name, const std::string_view* value) {
  exclude_other_sessions();
  check_owner();
  const StoredValue stored = find_value(owner_.name, record_, value_name);
  const FoundValue found{stored.exists, stored.epoch, value != nullptr && stored.value == *value};
  if (!(value != nullptr ? put_changes(found, owner_.claimant.epoch) : remove_changes(found))) {
    return false;
  }
  if (write_value(owner_.name, owner_.claimant.epoch, value_name, stored, value) ==
      ValueChange::busy) {
    check_owner();
    raise_busy();
  }
  return true;
}

void OwnedWrite::end(FinalCheck check) {
  check.mode = rule_.mode;
  check.row = record_.row;
  if (bare_) {
    check_owner_finally(owner_.name, owner_.claimant, check, last_);
  } else if (!owner_.claimant.unfenced()) {
    check_at_commit_too(owner_.name, check);
  } else if (check.trims) {
    fold_trim_marks(owner_.name, record_);  // it stands alone on the key already
  }
}

}  // namespace fence
