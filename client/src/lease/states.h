// What stands behind an Owner: a log, and the time until which its key is leased.
#ifndef FENCE_CLIENT_STATES_H
#define FENCE_CLIENT_STATES_H

#include "client/src/lease/timing.h"
#include "client/src/oplog/log_state.h"
#include "fence/session.h"

namespace fence {
inline namespace client {

// The log's latch is the one record of a loss, so a refused write, a refused renewal and a lapse
// end the ownership in the same way.
class OwnerState : public ProcessLocal {
 public:
  OwnerState(std::shared_ptr<SessionState> in_session, std::shared_ptr<LogState> with_log,
             const AcquireOptions& options);

  const std::shared_ptr<SessionState> session;
  const std::shared_ptr<LogState> log;
  const std::function<void(const Error&)> on_lost;
  // The run of a scheduled job, as fence_once gave it. It is set before the handle is given out.
  std::optional<std::string> run;
  std::atomic<bool> finish_called = false;
  std::atomic<bool> released = false;

  // sent: when the request was sent that has leased the key.
  void leased(Instant sent);
  // Before each renewal. True if the work has stalled, which ends the renewals for good.
  bool watch_for_stall();
  Instant renewal_time() const;
  Instant loss_time() const;
  Duration remaining();
  Statement renewal() const;

  std::optional<Error> loss();
  std::optional<Error> wait_for_loss(Duration timeout);
  // The part of a release that sends nothing. Returns the rest, to the first caller only.
  std::optional<Release> stop();
  bool release();

 private:
  const Instant hold_end_;
  std::atomic<Instant> leased_at_ = Instant();
  std::atomic<bool> stalled_ = false;
  std::atomic<int> waits_ = 0;  // threads in wait_for_loss()
};

// Runs the job of an owner that has a run, and returns if that is then done.
void run_job(Owner* handle, const std::function<void(Owner&)>& job);

}  // namespace client
}  // namespace fence

#endif
