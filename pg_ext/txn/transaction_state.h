// The state behind transaction.h, for the files of this folder.
#ifndef FENCE_PG_EXT_TRANSACTION_STATE_H
#define FENCE_PG_EXT_TRANSACTION_STATE_H

#include "core/lease/lease.h"
#include "pg_ext/txn/assertions.h"

namespace fence {

// Of the transaction that is open; forgotten at its end.
struct TransactionState {
  bool watched = false;     // ours is first among the callbacks
  bool committing = false;  // its check at commit is done
  bool claimed = false;
  bool doomed = false;
  int doomed_claim = -1;  // the doom ends when the claim at this place is rolled back; -1: never
  int locked_keys = 0;    // see check_room_for_keys()
  bool trims = false;
  bool shuts_out = false;          // holds locks against writes without an epoch
  bool renews_rows = false;        // holds the rows of leases that fence_renew_many has written
  bool marked_many = false;        // holds many_tag()
  bool covers_all_keys = false;    // holds Share of the domain
  bool changes_ownership = false;  // see quorum.h
  bool awaits_standbys = false;
  uint64_t lost_poll = 0;  // see note_lost_poll()
  Maybe<LockSecret> lock_secret;
  // See whole_transaction.h.
  bool lock_judged = false;
  TimestampTz lone_statement = DT_NOBEGIN;  // the start of a SELECT that only locks
  SubTransactionId repeated_in = InvalidSubTransactionId;
  Assertions assertions;
  Assertions unfenced;  // keys that were written to without an epoch
  Assertions released;  // delegations and keys that are given back with the commit
};
extern TransactionState transaction_state;

// Makes sure that the commit is checked.
void watch_transaction();

// Whether this is SQL that another library runs during the commit. Fence's own check is then over,
// or never comes, so the caller must do its part at once.
bool is_past_commit_check();

// Shows an assertion to other sessions: by the key's name, or as one of very many.
void mark_assertion(const RecordName& name, const Claimant& claimant, bool by_name);

// Counts the assertion's key toward check_room_for_keys().
void count_key(Assertion* assertion);

// Stores the pending releases now, if is_past_commit_check().
void give_back_if_committing();

}  // namespace fence

#endif
