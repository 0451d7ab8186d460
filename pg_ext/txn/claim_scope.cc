#include "pg_ext/txn/claim_scope.h"

#include "core/base/layer.h"
#include "pg_ext/base/compat.h"
#include "pg_ext/state/namespace_store.h"
#include "pg_ext/txn/bare_call.h"
#include "pg_ext/txn/transaction.h"

extern "C" {
#include "utils/inval.h"
}

namespace fence {

namespace {

const Reason snapshot_too_old = {
    Code::configuration,
    "an existing key cannot be taken over inside a REPEATABLE READ or SERIALIZABLE transaction",
    "take the key in autocommit or at READ COMMITTED, then call fence_assert in this transaction; "
    "its snapshot would miss the previous owner's last writes"};

LOCKTAG own_opener_tag(uint64_t hash) { return opener_tag(hash, compat::own_transaction()); }

}  // namespace

// A lone claim of many keys takes two locks a key and no more, so that 100,000 fit the lock table.
ClaimScope::ClaimScope(FunctionCallInfo call, int keys)
    : open_(!is_alone()), goes_on_(open_ || (keys == 1 && !is_bare_call(call))) {}

void ClaimScope::check_takeover(const RecordName& name, const StoredRecord& record) const {
  const bool in_block = !in_autocommit() || in_pipeline();
  if (open_ && in_block && IsolationUsesXactSnapshot() && record.exists && !is_claimed_here(name) &&
      layer(Layer::takeover_snapshot)) {
    raise_error(about(name, snapshot_too_old));
  }
}

bool ClaimScope::lock_key(const RecordName& name, Waiting waiting, int64_t deadline,
                          const Recheck& recheck) {
  if (open_) {
    commit_before_report();
  } else {
    begin_own_transaction();
  }
  const auto still_needed = [&] {
    check_earlier_assertion(name);
    return recheck();
  };
  if (!enter_claim_queue(name.hash, waiting, deadline, still_needed)) {
    return false;
  }
  hand_to_savepoint(claim_queue_tag(name.hash), ExclusiveLock);
  if (goes_on_) {
    hold_lock_in_savepoint(own_opener_tag(name.hash), ExclusiveLock);
  }
  if (open_) {
    hold_lock_in_savepoint(any_open_claim_tag(), RowShareLock);
    hold_lock_in_savepoint(gate_tag(name.hash), ExclusiveLock);
  }
  if (layer(Layer::claim_lock)) {
    hold_lock_in_savepoint(key_tag(name.hash), ExclusiveLock);
  }
  check_earlier_assertion(name);
  return true;
}

void ClaimScope::unlock_key(const RecordName& name) const {
  if (layer(Layer::claim_lock)) {
    let_go_in_savepoint(key_tag(name.hash), ExclusiveLock);
  }
  if (open_) {
    let_go_in_savepoint(gate_tag(name.hash), ExclusiveLock);
    let_go_in_savepoint(any_open_claim_tag(), RowShareLock);
  }
  let_go_in_savepoint(claim_queue_tag(name.hash), ExclusiveLock);
  if (goes_on_) {
    let_go_in_savepoint(own_opener_tag(name.hash), ExclusiveLock);
  }
}

// An open claim only passes through. Later commits of very many keys find its gate, and a frozen
// claim blocks no other key.
void ClaimScope::lock_domain() const {
  lock_domain_for_claim();
  if (open_ && layer(Layer::domain_lock) && layer(Layer::only_its_key)) {
    let_go(domain_tag(), RowExclusiveLock);
  }
}

void ClaimScope::unlock_domain() const {
  if (!open_ && layer(Layer::domain_lock)) {
    let_go(domain_tag(), RowExclusiveLock);
  }
}

NamespaceRule ClaimScope::settle_rule(std::string_view ns) const {
  if (!open_ || !layer(Layer::only_its_key)) {
    return settle_namespace_rule(ns);
  }
  AcceptInvalidationMessages();  // a purge of this key may have raised the floor during the wait
  return namespace_rule(ns);
}

void ClaimScope::own(const RecordName& name, const Claimant& claimant, Mode mode) const {
  if (goes_on_) {
    assert_claimed(name, claimant, mode);
  }
}

}  // namespace fence
