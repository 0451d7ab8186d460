// What is judged a last time where a transaction commits, under the locks that a claim cannot
// pass: the owner, the mode, and that nothing stored lies below a trim of others.
#ifndef FENCE_PG_EXT_COMMIT_CHECK_H
#define FENCE_PG_EXT_COMMIT_CHECK_H

#include "core/state/mode.h"
#include "core/state/ownership.h"
#include "pg_ext/state/record_store.h"

namespace fence {

// What is to be looked at again beside the ownership, when the transaction commits.
struct FinalCheck {
  Mode mode = Mode::required;
  // The lowest idx that was stored: nobody may have trimmed it meanwhile, or the entry would
  // be acknowledged and gone.
  Maybe<int64_t> lowest_stored;
  // The log was trimmed: that comes before or after the commit of an append, not beside it.
  bool trims = false;
  // Where the record stood when it was read: looked at there first. Not valid: nowhere yet.
  ItemPointerData row{};
  Token token;  // of a delegation
};

// ZF012 where the mode is another one, or where the namespace was in no shard space and is now.
// Nobody changes the rules of namespaces any more when this counts.
void check_mode_now(const RecordName& name, Mode mode, bool outside_space = false);

// Raises (ZF013) where an entry of this transaction, lowest_stored or above, lies below a trim of
// somebody else.
void check_not_trimmed(const RecordName& name, const StoredRecord& record, const Claimant& claimant,
                       const Maybe<int64_t>& lowest_stored);

// Of one key after the other; the table is opened once.
class CommitCheck {
 public:
  // Raises a refusal where the claimant is not the owner, or something stored is trimmed. Returns
  // the record of a key. Without the locks it only spares who is stale the wait for them.
  StoredRecord judge(const RecordName& name, const Claimant& claimant, const FinalCheck& check);
  // The same under the locks, and what the transaction has trimmed goes into the record.
  void settle(const RecordName& name, const Claimant& claimant, const FinalCheck& check);
  // A glance at a record, which stays at hand: to judge it later costs next to nothing.
  StoredRecord read(const RecordName& name) { return records_.read(name); }
  void end() { records_.end(); }

 private:
  RecordReader records_;
};

}  // namespace fence

#endif
