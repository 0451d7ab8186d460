// What stands behind an Executor. Two threads: the keeper renews (executor_keeper.cc,
// executor_watch.cc), the sweeper brings the work in line with the answers (executor_sweeper.cc).
// Only the sweeper waits for the application.
#ifndef FENCE_CLIENT_EXECUTOR_STATE_H
#define FENCE_CLIENT_EXECUTOR_STATE_H

#include <map>
#include <memory>
#include <optional>
#include <set>

#include "client/src/background.h"
#include "client/src/oplog/log_state.h"
#include "client/src/shard/lease.h"
#include "fence/executor.h"

namespace fence {
inline namespace client {

// What stands behind an Admission. The executor guards its logs.
struct Stay {
  explicit Stay(std::string of_key) : key(std::move(of_key)) {}
  Instant last_progress() const;

  const std::string key;
  std::atomic<Instant> progress = now();
  Breaker breaker;  // of its own transact()
  std::set<std::shared_ptr<LogState>> logs;
};

// One shard at one epoch, from on_gained until its logs are latched. Guarded by the executor.
struct Tenure {
  Shard shard;
  std::stop_source stop;
  std::set<std::shared_ptr<Stay>> stays;
  std::set<std::shared_ptr<LogState>> logs;
  std::optional<Error> loss;            // why admission is closed
  std::optional<Instant> drain_end;     // on_lost has returned
  std::optional<Instant> depose_again;  // after a depose has failed
  bool over = false;
};

class ExecutorState : public ProcessLocal, public std::enable_shared_from_this<ExecutorState> {
 public:
  ExecutorState(std::shared_ptr<Pool> pool, ExecutorOptions options)
      : pool_(std::move(pool)),
        options_(std::move(options)),
        background_(pool_.get(), "the executor " + options_.address, options_.on_error) {}

  // As the calls of Executor.
  void start();
  void renew();
  void stop();
  bool owns(const std::string& key);
  std::vector<Shard> shards();
  std::vector<std::string> keys(const std::string& ns, const std::vector<Shard>& shards);
  Duration remaining();

  // As those of Admission.
  std::shared_ptr<Tenure> admit(const std::shared_ptr<Stay>& stay);
  void leave(Tenure* tenure, const std::shared_ptr<Stay>& stay);
  std::shared_ptr<LogState> open(const std::shared_ptr<Tenure>& tenure, Stay* stay,
                                 const std::string& ns);
  void transact(Tenure* tenure, Stay* stay, const Work& work);

 private:
  using Held = std::unique_lock<std::mutex>;
  // What refusals have shown, by shard: the stored epoch, and whether it is in other hands.
  using Evidence = std::map<int, std::pair<int64_t, bool>>;

  struct Callback {
    const char* name;
    Instant began = now();
    bool is_reported = false;
  };

  // With mutex_.
  void require_started() const;
  void close_what_is_lost();
  void take_answer(const Result& result, Instant sent);
  void note_refusal(const Shard& shard, const Error& refusal);

  void keep();
  void register_lease();
  void deregister(Held& held);  // lets go of mutex_
  void ask_for_share();

  // These need mutex_. Those that take it let go of it while they call out.
  void wait_for_renewal(Held& held);
  Instant next_look() const;
  void look_at_revision(Held& held);
  void depose_stalled(Held& held);
  void depose(Held& held, Tenure* tenure, const std::shared_ptr<Stay>& stay);
  bool has_hanging_callback(Held& held);

  // Each step lets go of mutex_ while it calls out, and says whether it has done something.
  void sweep();
  bool announce_losses(Held& held);
  bool latch_drained(Held& held);
  bool release_revoked(Held& held);
  bool announce_gains(Held& held);
  void announce(Held& held, const char* name,
                const std::function<void(const std::vector<Shard>&)>& callback,
                const std::vector<Shard>& shards);
  Instant next_sweep() const;

  const std::shared_ptr<Pool> pool_;
  const ExecutorOptions options_;
  Background background_;
  Threads threads_;

  // Guards the rest. Never held across a statement or a callback.
  std::mutex mutex_;
  std::condition_variable changed_;
  std::string executor_ = random_uuid();
  int shard_count_ = 1;
  Lease lease_;
  std::map<int, std::shared_ptr<Tenure>> tenures_;
  Evidence evidence_;
  Instant release_again_;  // after a release has failed
  Instant looked_at_ = now();
  Instant asks_revision_from_;
  std::optional<Callback> callback_;  // the one that is running
  bool look_soon_ = false;
  bool registered_ = false;
  bool renew_soon_ = false;
  bool wants_share_ = false;
  bool started_ = false;
  bool swept_ = false;
  bool stopping_ = false;
  bool drained_ = false;  // after stop(): the keeper may end the lease
};

}  // namespace client
}  // namespace fence

#endif
