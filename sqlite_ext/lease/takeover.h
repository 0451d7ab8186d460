// What fence_acquire and fence_campaign share: a key with its lease and its line, and taking it at
// the next epoch.
#ifndef FENCE_SQLITE_EXT_TAKEOVER_H
#define FENCE_SQLITE_EXT_TAKEOVER_H

#include "sqlite_ext/delegation/waiter_store.h"
#include "sqlite_ext/lease/lease_state.h"
#include "sqlite_ext/txn/owner_write.h"

namespace fence {

// Who reads the line. A caller of fence_acquire is known by its seq, and a campaign by its writer.
struct Candidate {
  int64_t seq = 0;
  WriterHash writer{};
  int64_t later_ms = 0;      // A place that expires within this time is ignored.
  int64_t free_from_ms = 0;  // See LockWatch.
};

class Takeover {
 public:
  explicit Takeover(const LogName& name) : name_(name) {}

  // Fills in the members below. The namespace is asked `rule`, or else judge_acquire_rule.
  void read(Call& call, const Candidate& candidate, ModeRule rule = nullptr);

  const LogName& name() const { return name_; }
  bool has_turn() const { return remaining_ms == 0 && ahead == 0; }
  bool has_place() const { return own.seq != 0; }
  // When a quiet waiter must show that it is alive, because the key is free and no waiter ahead of
  // it has done so. The waiters behind it pass it place_ms later.
  int64_t stalled_ms() const { return moved_ms_ + place_ms; }

  // Call the following under the write lock under which the key was read.

  // Stores `own`, at the end of the line if it is new.
  void write_place(Call& call);
  void leave_line(Call& call);
  // Returns the epoch at which the key is to be taken. It fails if there is none left.
  int64_t next_epoch(Call& call) const;
  // Takes the key at that epoch. The caller must have its turn.
  void take(Call& call, const Claimant& owner, int64_t lease_ms, std::string_view own_label);

  LogState log;
  LeaseState state;
  bool released_here = false;  // This transaction releases the key at its commit.
  int64_t remaining_ms = 0;
  int64_t free_ms = still_held;
  Label label;  // It is that of the owner whose lease runs.
  Waiter own;
  int64_t ahead = 0;
  int64_t campaigns_ahead = 0;

 private:
  LockName line_name() const { return {name_.ns, name_.key}; }
  bool counts(Waiter waiter) const;
  bool is_passed(const Waiter& waiter) const;
  void read_times(Call& call);
  void read_line(Call& call);
  void remove_passed(Call& call);
  void end_quiet(Call& call);

  LogName name_;
  Candidate candidate_;
  bool saw_passed_ = false;
  // These two last from one read to the next.
  int64_t first_read_ms_ = 0;
  int64_t moved_ms_ = 0;  // Then the key was last held, or a waiter ahead last gave a sign of life.
};

// Gives up the writer's place in line, and the key if it owns it. Returns whether it had either.
bool resign(Call& call, const LogName& name, const WriterHash& writer);

// For how long a campaign has not written its place.
inline int64_t silent_ms(const Waiter& campaign, int64_t now_ms) {
  return now_ms - (campaign.until_ms - place_lasts_ms);
}

}  // namespace fence

#endif
