// What fence_acquire and fence_campaign share: a key with its lease and its line, and taking it at
// the next epoch.
#ifndef FENCE_SQLITE_EXT_TAKEOVER_H
#define FENCE_SQLITE_EXT_TAKEOVER_H

#include "sqlite_ext/delegation/waiter_store.h"
#include "sqlite_ext/lease/lease_state.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

// Who reads the line. A caller of fence_acquire is known by its seq, a campaign by its writer.
struct Candidate {
  int64_t seq = 0;
  WriterHash writer{};
  int64_t later_ms = 0;      // a place that expires within this time is ignored
  int64_t free_from_ms = 0;  // see Queue
};

class Takeover {
 public:
  explicit Takeover(const LogName& name) noexcept : name_(name) {}

  // Fills in the members below. rule: what the namespace is asked, if not judge_acquire_rule.
  bool read(Connection* connection, const Candidate& candidate, Failure* failure,
            ModeRule rule = nullptr) noexcept;

  bool has_turn() const noexcept { return remaining_ms == 0 && ahead == 0; }
  bool has_place() const noexcept { return own.seq != 0; }
  // When a quiet waiter must show that it is alive, because the key is free and nobody ahead of it
  // has done so. The waiters behind it pass it place_ms later.
  int64_t stalled_ms() const noexcept { return moved_ms_ + place_ms; }

  // These write, under the lock under which the key was read.

  // Stores `own`, at the end of the line if it is new.
  bool write_place(Connection* connection, Failure* failure) noexcept;
  bool leave_line(Connection* connection, Failure* failure) noexcept;
  // If has_turn(): finds the epoch at which the key is to be taken, and takes it at that epoch.
  bool next_epoch(int64_t* epoch, Failure* failure) const noexcept;
  bool take(Connection* connection, const Claimant& owner, int64_t lease_ms,
            std::string_view own_label, WriteProgress* progress, Failure* failure) noexcept;

  LogState log;
  LeaseState state;
  bool released_here = false;  // by this transaction, at its commit
  int64_t remaining_ms = 0;
  int64_t free_ms = still_held;
  Label label;  // of the owner whose lease runs
  Waiter own;
  int64_t ahead = 0;
  int64_t campaigns_ahead = 0;

 private:
  LockName line_name() const noexcept { return {name_.ns, name_.key}; }
  bool counts(Waiter waiter) const noexcept;
  bool is_passed(const Waiter& waiter) const noexcept;
  bool read_times(Connection* connection, Failure* failure) noexcept;
  bool read_line(Connection* connection, Failure* failure) noexcept;
  bool remove_passed(Connection* connection, Failure* failure) noexcept;
  bool end_quiet(Connection* connection, Failure* failure) noexcept;

  const LogName& name_;
  Candidate candidate_;
  bool saw_passed_ = false;
  // These last from one read to the next.
  int64_t first_read_ms_ = 0;
  int64_t moved_ms_ = 0;  // when the key was last held, or a waiter ahead last gave a sign of life
};

// As fence_resign. The call's epoch is ignored.
bool resign(Connection* connection, OwnerCall call, bool* resigned, Failure* failure) noexcept;

// For how long a campaign has not written its place.
inline int64_t silent_ms(const Waiter& campaign, int64_t now_ms) noexcept {
  return now_ms - (campaign.until_ms - place_lasts_ms);
}

}  // namespace fence

#endif
