// Who holds a record lock right now: for assertions, and for the commits that rest on them.
#ifndef FENCE_PG_EXT_LOCK_HOLDER_H
#define FENCE_PG_EXT_LOCK_HOLDER_H

#include "core/delegation/delegation.h"
#include "core/state/ownership.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"

namespace fence {

struct LockJudgement {
  Refusal refusal;  // not refused: the holder may write by the token
  // Full number of the transaction that gave it to him.
  uint64_t acquired = 0;
};

// What the transactions of one tenure are marked with, in the place of an epoch and a writer.
inline Claimant tenure_of(const WriterHash& holder, uint64_t acquired) {
  return {static_cast<int64_t>(acquired), holder};
}

// Judges by what is committed now, whatever the snapshot: by the delegation where this database is
// the home of the key, else by the token that was accepted here last. It stays so to the end of the
// transaction only under Share of the key. The texts of a refusal live as long as name's.
LockJudgement judge_stored_lock(const RecordName& name, const Holding& by);

// Does the snapshot of a transaction that keeps one show what that transaction did, and all before
// it? Where each statement has its own, always.
bool is_fresh_enough(uint64_t acquired);

}  // namespace fence

#endif
