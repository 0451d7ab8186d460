#include "pg_ext/txn/unflushed.h"

#include "pg_ext/engine/key_lock.h"
#include "pg_ext/state/delegation_store.h"
#include "pg_ext/txn/commit.h"

extern "C" {
#include "access/xact.h"
}

namespace fence {

bool commits_unflushed() { return synchronous_commit == SYNCHRONOUS_COMMIT_OFF; }

namespace {

// Has nobody said yet that there are some? Of a key whose home is another database nobody does.
bool is_to_note(const StoredDelegation& stored) {
  return stored.delegation.exists && stored.flush_to == 0;
}

// Other sessions of the holder may be at the row, for as long as they have this lock.
bool try_to_note(const Assertion& one) {
  if (!try_hold_lock(holder_tag(one.claimant.writer), ExclusiveLock)) {
    return false;
  }
  StoredDelegation stored = read_delegation(one.name);
  if (is_to_note(stored)) {
    stored.flush_to = unknown_position;
    write_delegation(one.name, stored);
  }
  return true;
}

}  // namespace

void note_unflushed(const Assertions& asserted) {
  if (!commits_unflushed() || !TransactionIdIsValid(GetTopTransactionIdIfAny())) {
    return;
  }
  const bool locked = asserted.count() <= most_marked;
  for (int i = 0; i < asserted.count(); ++i) {
    const Assertion& one = asserted[i];
    if (one.name.kind == Kind::delegation && is_to_note(read_delegation(one.name)) &&
        !(locked && try_to_note(one))) {
      ForceSyncCommit();
      return;
    }
  }
}

}  // namespace fence
