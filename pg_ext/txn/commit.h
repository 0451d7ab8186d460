// What a transaction does when it commits: locks what it has asserted and gives back, so that
// nobody takes it meanwhile, and judges a last time.
#ifndef FENCE_PG_EXT_COMMIT_H
#define FENCE_PG_EXT_COMMIT_H

#include "core/state/mode.h"
#include "core/state/ownership.h"
#include "pg_ext/base/server.h"
#include "pg_ext/lock/claim_wait.h"
#include "pg_ext/state/record_store.h"
#include "pg_ext/txn/assertions.h"

namespace fence {

// The locks that a commit takes together.

// In the transaction's memory.
class CommitLocks {
 public:
  explicit CommitLocks(int capacity);
  // name: of the key, if the lock is that of one. It must last as long as this object.
  void add(const LOCKTAG& tag, LOCKMODE mode, const RecordName* name = nullptr) {
    all_[count_++] = {tag, mode, false, name};
  }
  // The same where a holder may be a call whose client does not read its answer: it is ended as by
  // a claim.
  void add_past_idle(const LOCKTAG& tag, LOCKMODE mode, const RecordName* name = nullptr) {
    all_[count_++] = {tag, mode, true, name};
  }
  // None is held while another is waited for, so that two commits and two claims of the same
  // keys cannot wait for each other in a circle. deadline: see clock.h; then 55P03.
  void hold_all(int64_t deadline, const Recheck& recheck);
  void let_go_all() const;

 private:
  struct Wanted {
    LOCKTAG tag;
    LOCKMODE mode;
    bool past_idle;
    const RecordName* name;
  };

  bool try_hold(int i) const;
  void let_go(int i) const;
  void wait_for(int i, int64_t deadline, const Recheck& recheck) const;

  Wanted* all_;
  int count_ = 0;
};

// What is judged a last time where a transaction commits, under the locks that a claim cannot
// pass: the owner, the mode, and that nothing stored lies below a trim of others.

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

// Beyond this number of keys a transaction takes one lock of the domain in place of one a key:
// 100,000 do not fit into the server's lock table.
constexpr int most_marked = 64;

// Who trims shuts appends out, which would store below what it trims.
bool shuts_out_appends(bool trims);

// After the locks of keys: whoever changes a rule waits for who holds this, and that is
// nobody who still waits for a key.
void settle_rules();

// Raises a refusal where the transaction may not commit. To its end nobody else takes what it has
// asserted, nor looks at what it gives back. Returns whether it holds Share of the domain, which
// covers all keys.
bool lock_and_check(const Assertions& asserted, const Assertions& released);

// The place of our check among the callbacks at commit: before those of other
// libraries, whenever they came up. Foreign data wrappers commit their remote half in
// theirs.

// From now on to the end of the transaction check() is called first when it commits. It
// may be called more than once. Puts hooks on queries and utility statements for the
// rest of the session: each may bring in a younger callback.
void stay_first(void (*check)());

// At the end of the transaction, from a callback that stands behind all of these.
void leave_first_place();

}  // namespace fence

#endif
