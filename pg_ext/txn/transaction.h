// What this transaction has asserted, and whether it was refused. Both are looked at
// when it commits: spec sections 0 and 1.
#ifndef FENCE_PG_EXT_TRANSACTION_H
#define FENCE_PG_EXT_TRANSACTION_H

#include "core/delegation/delegation.h"
#include "pg_ext/call/failure.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/txn/commit.h"

namespace fence {

// When the library is loaded.
void watch_transactions();

// ZF009 where an earlier call was refused: first thing in every call that acts.
void check_not_doomed();

// Raises a refusal of a write or an assertion. Where its code says "not the owner" the
// transaction cannot commit any more, also if the error is swallowed.
[[noreturn]] void refuse(const Refusal& refusal);

bool has_assertions();
// Whether it has claimed, asserted, written, renewed or released anything.
bool has_used_keys();
// Under which ownership that key is among them; nullptr: it is not. Good until the next assertion.
// outside_space: that is enough as long as the namespace is in no shard space, also at commit.
const Claimant* find_asserted(std::string_view ns, std::string_view key, bool outside_space);
// Refuses where its holder has lost it.
bool is_lock_asserted(std::string_view scope, std::string_view key);
bool is_shard_asserted(std::string_view space, int shard);
bool is_asserted_by(const RecordName& name, const Claimant& claimant);

// Whether it may have trims that no record knows of yet.
bool has_trimmed();

// Whether a call has made the transaction its own (see begin_own_transaction).
bool has_claimed();
void note_claim();

// Remembers that the claimant's ownership of the key is to be checked again at commit
// (ZF012 where the transaction used the key under another epoch), and shows it to
// others by two locks that block nobody; beyond 64 keys of the transaction by one for all the
// rest. Read the record after it, not before: a claim that comes in between is found by the
// check at commit. mode: of the namespace; it has to be the same at commit.
// token: of a delegation, whose holder is the claimant's writer, at epoch 0; the first one that is
// asserted stays, and any of the same tenure counts like it.
void assert_owner(const RecordName& name, const Claimant& claimant, Mode mode,
                  const Token& token = Token());

// Remembers that a delegation is given back: when the transaction commits, after its own check, and
// not at all where that, or the savepoint, is rolled back.
void give_back_with_commit(const RecordName& name, const Holding& by);

// Adds to what is looked at again for a key that was asserted.
void check_at_commit_too(const RecordName& name, const FinalCheck& check);

// Raises (ZF013) where this transaction has stored an entry that somebody else has trimmed
// since.
void check_nothing_trimmed(const RecordName& name, const StoredRecord& record);

// For a transaction that ends with this very call (see bare_call.h): takes the lock under
// which a commit stands and reads the record a last time. Nothing may be waited for
// afterwards. last: what has read the record before; it is ended.
void check_owner_finally(const RecordName& name, const Claimant& claimant, const FinalCheck& check,
                         CommitCheck last = {});

// An owner's write where the mode takes writes without an epoch, too: there is none on its key
// beside it, to the end of the transaction.
void shut_out_unfenced(const RecordName& name);

// A write without an epoch: asserts nothing, but stands alone on its key to the end of the
// transaction, and the mode must be the same when that commits.
void write_without_epoch(const RecordName& name, Mode mode);

}  // namespace fence

#endif
