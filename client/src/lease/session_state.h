// What stands behind a Session: its keys, and the three threads that look after them.
#ifndef FENCE_CLIENT_SESSION_STATE_H
#define FENCE_CLIENT_SESSION_STATE_H

#include <deque>
#include <set>

#include "client/src/lease/outage.h"
#include "client/src/lease/states.h"
#include "client/src/lease/waiters.h"

namespace fence {
inline namespace client {

class SessionState : public ProcessLocal {
 public:
  // for_one_key: it belongs to one Owner, and ends with that owner's release.
  static std::shared_ptr<SessionState> open(const Database& database, SessionOptions options,
                                            std::optional<Duration> max_stall,
                                            std::optional<int> max_connections, bool for_one_key);
  SessionState(std::shared_ptr<Pool> in_pool, SessionOptions with_options, Duration with_max_stall,
               size_t further, bool is_for_one_key);

  const std::shared_ptr<Pool> pool;
  const SessionOptions options;
  const Duration max_stall;  // the largest: no limit
  const bool for_one_key;
  const std::shared_ptr<Channel> channel;
  Outage outage;
  Waiters waiters;
  std::atomic<bool> logs_skips = false;

  // Opens the connection for renewals, unless it is there.
  void prepare();
  // Renews and watches the key from now on. False if the session is closed.
  bool adopt(const std::shared_ptr<OwnerState>& owner);
  // Returns when the owner's on_lost does not run, if this thread may wait for that.
  void await_callback(const OwnerState* owner);
  // If it throws because the database did not answer, they are repeated in the background.
  std::vector<Result> send_releases(const std::vector<Release>& releases,
                                    const std::function<bool()>& abandoned = nullptr);
  void release_later(const std::vector<Release>& releases);

  void log(const std::string& line) const;
  void report(const std::exception& error) const;
  // These are Outage::note_failure and Outage::note_end, and log their events.
  void report_outage(Outage::Task task, const std::exception& error);
  void report_end(Outage::Task task, bool succeeded);
  // For `fence run`, before the first call: it gets the events, and on_error none of their errors.
  std::function<void(const OutageEvent&)> on_outage;

  // A leader is a loop of waits, so it has started once any of them was answered.
  void note_leader(const std::string& ns, const std::string& key);
  bool knows_leader(const std::string& ns, const std::string& key);

  bool is_closed() const noexcept { return closed_; }
  void close();

 private:
  using Owners = std::vector<std::shared_ptr<OwnerState>>;

  // The threads.
  void renew_keys();
  void watch_losses();
  void retry_releases();

  Owners await_due(Instant earliest);
  // These return whether all are settled: renewed or lost.
  bool renew_in_batches(Owners due);
  bool renew(const Owners& due);
  bool renew_singly(OwnerState* owner);
  Value send_renewal(const Statement& statement);
  Error explained(const Error& refusal, const OwnerState& owner);

  void log_event(const std::optional<OutageEvent>& event) const;
  void note_loss(const std::shared_ptr<OwnerState>& owner, const Error& why);
  void report_loss(OwnerState* owner, const std::string& why) const;
  void send_queued_releases(ReleaseQueue* queue);
  // With the mutex; then wakes the threads.
  void change(const std::function<void()>& what);

  std::mutex renewing_;  // guards the connection
  std::unique_ptr<Connection> connection_;

  // Never held across a statement, a callback or a call of a log.
  std::mutex mutex_;
  std::condition_variable changed_;
  std::set<std::shared_ptr<OwnerState>> owned_;
  std::set<KeyName> leaders_;
  // No key is due before these times, so the threads need not look at the keys until then.
  Instant next_renewal_ = Instant::max();
  Instant next_loss_ = Instant::max();
  // Still to be reported. A copy of the Error would share its text with the thread that threw it,
  // by a counter that ThreadSanitizer cannot see.
  std::deque<std::pair<std::shared_ptr<OwnerState>, std::string>> losses_;
  const OwnerState* reporting_ = nullptr;
  bool has_queued_releases_ = true;  // an earlier session may have left some
  std::atomic<bool> closed_ = false;

  Threads threads_;
};

}  // namespace client
}  // namespace fence

#endif
