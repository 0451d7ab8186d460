// What fence_acquire, fence_lock and fence_campaign share: finding that no lease runs, locking the
// key, and taking it at the next epoch.
#ifndef FENCE_PG_EXT_TAKEOVER_H
#define FENCE_PG_EXT_TAKEOVER_H

#include "core/lease/campaign.h"
#include "pg_ext/state/lease_store.h"
#include "pg_ext/txn/claim_scope.h"
#include "pg_ext/txn/history.h"

namespace fence {

// When a session that freezes now will have been evicted and have exited (see clock.h).
int64_t eviction_deadline();

// The errors of a call that changes the key's owner by itself, after its ZF010.
NamespaceRule admit_takeover(const RecordName& name);
// ZF012 unless the namespace's keys can be acquired.
NamespaceRule check_acquire_rule(const RecordName& name, const NamespaceRule& rule);

class Takeover {
 public:
  Takeover(FunctionCallInfo call, const RecordName& name, int64_t lease_ms);

  // Before anything else. The key then stays locked until the transaction ends, also in a pipeline,
  // and only a claim at a chosen epoch evicts the transaction within honoured_ms.
  void hold_for_transaction(int64_t honoured_ms);

  // For a try, whose statement may have chosen a row by its snapshot. The key then does not count
  // as free if another transaction has taken or released it since that snapshot.
  void keep_to_snapshot();

  // Whether no lease runs. Without the locks this is a hint only.
  bool is_free();

  // What is_free() has found.
  const StoredRecord& record() const { return record_; }
  int64_t remaining_ms() const { return remaining_ms_; }
  bool waits_after_failover() const { return remaining_ms_ > 0 && remaining_ms_ == missed_ms_; }
  int64_t free_ms() const;  // see core/lease/campaign.h
  Label owners_label() const;
  // The label must outlive it.
  Refusal refusal(const Label& label) const;

  // Whether those in line may be waiting for this very transaction, which must then pass them.
  bool blocks_the_line() const;

  // ZF012 if the transaction's snapshot rules out a takeover.
  void check_snapshot() const { scope_.check_takeover(name_, record_); }

  // True: the key is locked and no lease runs. False: nothing is locked. deadline: for the wait for
  // other claims and renewals. proceed is asked before each such wait.
  bool lock_if_free(Waiting waiting, int64_t deadline, const Recheck& proceed);

  // After lock_if_free(): the epoch at which the key is to be taken.
  int64_t next_epoch();
  // Takes it at that epoch, and returns the end of its log.
  LastIdx take(const Claimant& owner, std::string_view label);

 private:
  bool has_changed_hands();
  bool is_free_under_lock(Maybe<RecordName>* renewer);
  bool lock_domain_if_free(Maybe<RecordName>* renewer);

  const RecordName& name_;
  ClaimScope scope_;
  int64_t lease_ms_;
  Mode mode_ = Mode::required;
  StoredRecord record_;
  StoredLease lease_;
  bool has_no_lease_ = false;  // No renewal is writing the key's first lease either.
  LeaseClock clock_;
  HistoryWriter history_;
  int64_t remaining_ms_ = 0;
  int64_t missed_ms_ = 0;
  bool keeps_to_snapshot_ = false;
  ItemPointerData unchanged_{};  // The last version of the record that passed that test.
};

}  // namespace fence

#endif
