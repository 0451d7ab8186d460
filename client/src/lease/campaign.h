// One call that takes a key for a session: by waiting in line, or by a claim.
#ifndef FENCE_CLIENT_CAMPAIGN_H
#define FENCE_CLIENT_CAMPAIGN_H

#include "client/src/json.h"
#include "client/src/lease/session_state.h"

namespace fence {
inline namespace client {

class Campaign {
 public:
  // Checks the arguments, which must outlive it.
  Campaign(std::shared_ptr<SessionState> session, const std::string& ns, const std::string& key,
           const AcquireOptions& options, const Schedule& schedule = {});
  Campaign(const Campaign&) = delete;
  // Resigns, unless another waiter inherits its place.
  ~Campaign();

  // As the calls of Session.
  Owner acquire() { return acquire_if_due(nullptr).value(); }
  std::optional<Owner> try_acquire();
  std::optional<Owner> acquire_if_due(const OnOvertaken& on_overtaken);
  Owner claim(int64_t epoch);

  static std::shared_ptr<OwnerState> state_of(const Owner& owner) { return usable(owner.state_); }

 private:
  void require_no_self_deadlock() const;
  bool reaches_front();
  std::optional<Owner> poll_until_won();
  bool outlasts(const Error& error);
  bool is_leader() const;
  void note_answer();
  std::optional<Owner> poll(std::shared_ptr<void> turn);
  Json ask_once();
  Json ask();
  Json enter_line(const char* function, Values values);
  void report_wait();
  // is_held: the calling thread itself owns the key.
  void report_skip(const OnOvertaken& on_overtaken, bool is_held) const;
  std::string owner_name() const;
  std::string failover_obstacle() const;
  std::shared_ptr<OwnerState> make_owner(int64_t epoch, int64_t last_idx, bool evicted);
  void renew(OwnerState* owner);
  bool confirm(OwnerState* owner);
  Owner hand_out(const std::shared_ptr<OwnerState>& owner);
  [[noreturn]] void run_out();
  // Leaves the line, and gives up a key that was won but not handed out.
  void resign();
  PlaceInLine& place() const { return waiter_.candidacy().place; }

  Result run(const Statement& statement, Effect effect);
  bool is_cancelled() const;
  void require_uncancelled() const;
  void await_retry(int failures);

  const std::shared_ptr<SessionState> session_;
  Pool* const pool_;
  const std::string& ns_;
  const std::string& key_;
  const AcquireOptions& options_;
  const Schedule schedule_;
  const Instant began_ = now();
  Instant end_ = Instant::max();

  Waiter waiter_{&session_->waiters, {ns_, key_}, schedule_, [this] { return is_cancelled(); }};
  Waiting waiting_;
  bool failover_ = false;  // is why the last poll lost

  bool skipped_ = false;
  std::optional<int64_t> done_tick_;  // the highest, as the poll that skipped has found it
};

}  // namespace client
}  // namespace fence

#endif
