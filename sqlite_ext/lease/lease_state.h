// A key's lease and the clock that it is read by. The run of a lease is the incarnation that
// delegations use: it ends with a reboot, and in a copy of the file.
#ifndef FENCE_SQLITE_EXT_LEASE_STATE_H
#define FENCE_SQLITE_EXT_LEASE_STATE_H

#include "core/lease/campaign.h"
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/state/lease_store.h"

namespace fence {

class LeaseState {
 public:
  bool read(Connection* connection, const LogName& name, const LogState& log,
            Failure* failure) noexcept;

  // False after a reboot or in a copy, until begin_run has been committed.
  bool run_recorded() const noexcept { return run_recorded_; }
  // Records the run, unless it is. The commit must be flushed.
  bool begin_run(Connection* connection, Failure* failure) noexcept;
  // A number above that of every waiter.
  bool next_place(Connection* connection, int64_t* seq, Failure* failure) noexcept;

  int64_t now_ms() const noexcept { return clock_.now_ms; }
  int64_t remaining_ms(const LogState& log) const noexcept {
    return lease_remaining_ms(log.ownership(), lease_.value, clock_);
  }
  // See free_for_ms in core/lease/campaign.h.
  int64_t free_ms(const LogState& log, const Maybe<int64_t>& changed_ago_ms) const noexcept {
    return free_for_ms(log.ownership(), lease_.value, clock_, changed_ago_ms);
  }
  bool must_flush(const LogState& log, int64_t lease_ms) const noexcept {
    return must_flush_lease(lease_.value,
                            extend_lease(log.ownership(), lease_.value, lease_ms, clock_));
  }
  // Makes the lease of the key's owner last at least lease_ms. The run must be recorded.
  bool extend(Connection* connection, const LogName& name, const LogState& log, int64_t lease_ms,
              Failure* failure) noexcept;

 private:
  Arena arena_;
  Home home_;
  bool run_recorded_ = false;
  LeaseClock clock_;
  Maybe<KeyLease> lease_;
};

// Returns whether there is no reason to refuse.
bool passes(const Reason* reason, Failure* failure) noexcept;

// The argument lease_ms.
bool read_lease_ms(sqlite3_value* value, int64_t* lease_ms, Failure* failure) noexcept;

}  // namespace fence

#endif
