#include "pg_ext/txn/released_locks.h"

#include "pg_ext/lock/key_lock.h"
#include "pg_ext/txn/commit.h"
#include "pg_ext/txn/feature_hooks.h"
#include "pg_ext/txn/lease_changes.h"

extern "C" {
#include "access/xact.h"
}

namespace fence {

namespace {

// For wake_for(): the list of all who may stand in the queue fits into its first block.
MemoryContext room_to_wake = nullptr;

void make_room_to_wake() {
  const Size list = sizeof(VirtualTransactionId) * (static_cast<Size>(MaxBackends) + 1);
  const Size block = MAXALIGN(2 * list + ALLOCSET_SMALL_INITSIZE);
  room_to_wake =
      AllocSetContextCreate(TopTransactionContext, "fence wake", block, block, 8 * block);
}

}  // namespace

void give_back(const Assertions& released, const Assertions& asserted) {
  if (released.empty()) {
    return;
  }
  make_room_to_wake();
  for (int i = 0; i < released.count(); ++i) {
    CHECK_FOR_INTERRUPTS();
    const Assertion& one = released[i];
    if (one.name.kind == Kind::key) {
      store_release(one);
    } else {
      feature_hooks.release_delegation(one, asserted, released.count());
    }
  }
}

// What is needed is there before: an error would be a crash of the server by then.
void wake_for(const Assertions& released) {
  if (released.empty()) {
    return;
  }
  MemoryContext outer = MemoryContextSwitchTo(room_to_wake);
  for (int i = 0; i < released.count(); ++i) {
    wake_first(released[i].name);
    MemoryContextReset(room_to_wake);
  }
  MemoryContextSwitchTo(outer);
}

bool commits_unflushed() { return synchronous_commit == SYNCHRONOUS_COMMIT_OFF; }

void note_unflushed(const Assertions& asserted) {
  if (!commits_unflushed() || !TransactionIdIsValid(GetTopTransactionIdIfAny())) {
    return;
  }
  const bool locked = asserted.count() <= most_marked;
  for (int i = 0; i < asserted.count(); ++i) {
    CHECK_FOR_INTERRUPTS();
    const Assertion& one = asserted[i];
    if (one.name.kind == Kind::delegation && !feature_hooks.note_unflushed(one, locked)) {
      ForceSyncCommit();
      return;
    }
  }
}

}  // namespace fence
