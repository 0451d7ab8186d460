// What the calls about delegations have in common: their arguments, who arbitrates, when it is, and
// what is said where they are refused.
#ifndef FENCE_PG_EXT_DELEGATION_CALL_H
#define FENCE_PG_EXT_DELEGATION_CALL_H

#include "core/delegation/delegation.h"
#include "core/delegation/membership.h"
#include "core/state/ownership.h"
#include "pg_ext/base/record_name.h"
#include "pg_ext/base/server.h"
#include "pg_ext/call/arguments.h"
#include "pg_ext/delegation/delegation_store.h"
#include "pg_ext/state/life.h"

namespace fence {

WriterHash read_holder(const Arguments& arguments, int argument);
// What is no token at all is not refused here: it is not the live one.
Holding read_holding(const Arguments& arguments, const WriterHash& holder, int argument);

// Refuses where this database does not arbitrate the key for the requester: ZF012, ZF014, ZF015,
// ZF018, ZF019.
void check_arbiter(const RecordName& name, const Requester& requester);
// Is it the home of the key now? Refuses where nobody can tell: ZF012, ZF019.
bool is_home_of(const RecordName& name);

// Under what delegations of the scope are judged right now.
Moment moment_of(std::string_view scope, const Life& life);

// by: who asserted what; nullptr: a grant, which asserts nothing.
Refusal lock_refusal(const RecordName& name, const Reason& reason, const Delegation& stored,
                     const Holding* by);

// Who holds a record lock right now: for assertions, and for the commits that rest on them.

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
