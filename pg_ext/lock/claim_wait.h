// Waiting for another session's claim of a key. A claim inside a transaction block (an open claim)
// keeps its locks while its client thinks or freezes, so whoever waits for it also watches it.
// docs/internals/eviction.md has the protocol.
#ifndef FENCE_PG_EXT_CLAIM_WAIT_H
#define FENCE_PG_EXT_CLAIM_WAIT_H

#include "pg_ext/lock/key_lock.h"

namespace fence {

// Everybody ends a claimant that has been idle for fence.evict_after without a break, but only a
// rival does so before the claimant's deadline_tag().
enum class Waiting : unsigned char {
  writer,    // checks for deadlock most often, so that the old owner loses it
  claim,     // a delete, a depose, or an administrator's call
  rival,     // a claim at a chosen epoch: also ends a claimant that stays blocked on a lock
  acquire,   // gives up at the deadline without an error
  campaign,  // likewise, but waits only for a claimant that it has ended
};

// Called before each wait, once the claimant is known. It returns false, or raises an error, if the
// caller no longer needs the key: a stale session must not end its successor.
class Recheck {
 public:
  Recheck() = default;
  template <typename Function>
  Recheck(const Function& function)
      : function_(&function),
        call_([](const void* stored) { return (*static_cast<const Function*>(stored))(); }) {}
  bool operator()() const { return call_ == nullptr || call_(function_); }

 private:
  const void* function_ = nullptr;
  bool (*call_)(const void*) = nullptr;
};

// The deadline (see clock.h) of a claim that begins to wait now.
int64_t claim_deadline();

// Takes Exclusive on claim_queue_tag. Returns false if `recheck` does, or for an acquire at the
// deadline; the others get 55P03 then.
bool enter_claim_queue(const RecordName& name, Waiting waiting, int64_t deadline,
                       const Recheck& recheck = {});

// Takes Exclusive on queue_tag, or returns false at the deadline. If the server ends the wait for a
// later waiter's deadlock, the caller joins the queue again at its end.
bool enter_wait_queue(const RecordName& name, int64_t deadline);

// Whether another session has an open claim of the key, or is about to.
bool has_open_claim(uint64_t hash);

// Whether that claim is an acquire, campaign or depose whose deadline has not passed.
bool has_honoured_claim(uint64_t hash);

// For a caller that does not wait for a healthy claimant. Terminates the session that has an open
// claim of the key, if its deadline has passed and it has been idle for fence.evict_after. Returns
// whether that claim has ended. It waits until `deadline` for a terminated session to exit.
bool evict_paused_claim(const RecordName& name, int64_t deadline);

// Returns when no other session has an open claim of the key. Gives up as enter_claim_queue().
bool wait_for_open_claims(const RecordName& name, int64_t deadline, const Recheck& recheck = {},
                          Waiting waiting = Waiting::writer);

// A claim of more keys than the lock table holds keeps only their uncommitted records. It shows
// itself as an open claim of this hash, of the transaction ID that stands in those rows.
inline uint64_t row_claim_hash(TransactionId writer) { return ~uint64_t{writer}; }

// Takes the locks of an open claim of this hash, under the current savepoint.
void show_row_claim(uint64_t hash);

// Whether another session has locked the key for a claim that is all that its transaction does.
bool has_brief_claim(uint64_t hash);

// Waits for a claim that is alone in its transaction, if there is one. Returns false at once if
// there is an open claim.
bool wait_for_lone_claim(uint64_t hash);

// Takes the key's lock for a commit. 55P03 at the deadline.
void hold_key_for_commit(const RecordName& name, LOCKMODE mode, int64_t deadline,
                         const Recheck& recheck);

}  // namespace fence

#endif
