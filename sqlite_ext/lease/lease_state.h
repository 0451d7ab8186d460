// A key's lease and the clock that it is read by. The run of a lease is the incarnation that
// delegations use: it ends with a reboot, and in a copy of the file.
#ifndef FENCE_SQLITE_EXT_LEASE_STATE_H
#define FENCE_SQLITE_EXT_LEASE_STATE_H

#include "core/lease/campaign.h"
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/engine/sql_call.h"
#include "sqlite_ext/state/lease_store.h"

namespace fence {

class LeaseState {
 public:
  // It may be called again, for the same key or for another, and then needs no more memory.
  void read(Call& call, const LogName& name, const LogState& log);

  // It is false after a reboot or in a copy, until begin_run has been committed.
  bool run_recorded() const { return run_recorded_; }
  // Records the run, unless it is recorded. The commit must be flushed.
  void begin_run(Call& call);
  // Returns a number above that of every waiter, and stores it.
  int64_t next_place(Call& call);

  int64_t now_ms() const { return clock_.now_ms; }
  int64_t remaining_ms(const LogState& log) const {
    return lease_remaining_ms(log.ownership(), lease_.value, clock_);
  }
  // See free_for_ms in core/lease/campaign.h.
  int64_t free_ms(const LogState& log, const Maybe<int64_t>& changed_ago_ms) const {
    return free_for_ms(log.ownership(), lease_.value, clock_, changed_ago_ms);
  }
  bool must_flush(const LogState& log, int64_t lease_ms) const {
    return must_flush_lease(lease_.value,
                            extend_lease(log.ownership(), lease_.value, lease_ms, clock_));
  }
  // Makes the lease of the key's owner last at least lease_ms. The run must be recorded.
  void extend(Call& call, const LogName& name, const LogState& log, int64_t lease_ms);

 private:
  Arena arena_;
  Home home_;
  bool run_recorded_ = false;
  LeaseClock clock_;
  Maybe<KeyLease> lease_;
};

// As SqlCall::owner_call, for a call that needs an epoch. A bad writer is refused here, before the
// other arguments. Call check_epoch_given after those.
OwnerCall read_owner(SqlCall& call);

// Reads the argument lease_ms, or returns its default if the call has no such argument.
int64_t read_lease_ms(SqlCall& call, int argument);

// Has the COMMIT of the application's transaction flushed, if the call is a part of one.
void flush_at_commit(Call& call);

}  // namespace fence

#endif
