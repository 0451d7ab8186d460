// What stands behind an Executor. Two threads: the keeper renews (executor_keeper.cc), the sweeper
// brings the work in line with the answers (executor_sweeper.cc). Only the sweeper waits for the
// application.
#ifndef FENCE_CLIENT_EXECUTOR_STATE_H
#define FENCE_CLIENT_EXECUTOR_STATE_H

#include <map>
#include <memory>
#include <optional>
#include <set>

#include "client/src/oplog/log_state.h"
#include "client/src/shard/lease.h"
#include "fence/executor.h"

namespace fence {
inline namespace client {

// One shard at one epoch, from on_gained until its logs are latched. Guarded by the executor.
struct Tenure {
  Shard shard;
  int admitted = 0;
  std::set<std::shared_ptr<LogState>> logs;
  std::optional<Error> loss;         // why admission is closed
  std::optional<Instant> drain_end;  // on_lost has returned
  bool over = false;
};

class ExecutorState : public ProcessLocal, public std::enable_shared_from_this<ExecutorState> {
 public:
  ExecutorState(std::shared_ptr<Pool> pool, ExecutorOptions options)
      : pool_(std::move(pool)), options_(std::move(options)) {}

  // As the calls of Executor.
  void start();
  void renew();
  void stop();
  bool owns(const std::string& key);
  std::vector<Shard> shards();
  Duration remaining();

  // As those of Admission.
  std::shared_ptr<Tenure> admit(const std::string& key);
  void leave(Tenure* tenure);
  std::shared_ptr<LogState> open(const std::shared_ptr<Tenure>& tenure, const std::string& ns,
                                 const std::string& key);
  void transact(Tenure* tenure, const Work& work);

 private:
  using Held = std::unique_lock<std::mutex>;
  // What refusals have shown, by shard: the stored epoch, and whether it is in other hands.
  using Evidence = std::map<int, std::pair<int64_t, bool>>;

  // With mutex_.
  void close_what_is_lost();
  void take_answer(const Result& result, Instant sent);
  void note_refusal(const Shard& shard, const Error& refusal);

  void keep();
  void register_lease();
  void deregister(Held& held);  // lets go of mutex_
  void ask_for_share();

  // Each step lets go of mutex_ while it calls out, and says whether it has done something.
  void sweep();
  bool announce_losses(Held& held);
  bool latch_drained(Held& held);
  bool release_revoked(Held& held);
  bool announce_gains(Held& held);
  void announce(Held& held, const std::function<void(const std::vector<Shard>&)>& callback,
                const std::vector<Shard>& shards);
  Instant next_sweep() const;

  const std::shared_ptr<Pool> pool_;
  const ExecutorOptions options_;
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
