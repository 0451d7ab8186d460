// This process as a member of a shard space: it keeps a lease, and admits work for its own shards.
#ifndef FENCE_EXECUTOR_H
#define FENCE_EXECUTOR_H

#include <functional>
#include <memory>
#include <optional>
#include <stop_token>
#include <string>
#include <vector>

#include "fence/log.h"

namespace fence {
inline namespace client {

class ExecutorState;
struct Stay;
struct Tenure;

struct Shard {
  int number = 0;
  int64_t epoch = 0;
};

// on_gained and on_lost are called by one thread, one at a time; renewals never wait for them.
struct ExecutorOptions {
  std::string space;    // made by shard_space_create
  std::string address;  // where others find this process; who registers at it next replaces it
  // Admission for these shards is open: start their work.
  std::function<void(const std::vector<Shard>&)> on_gained = nullptr;
  // Admission for these is closed: stop their background writers before returning. Their logs still
  // take a last entry, if nobody else has claimed them.
  std::function<void(const std::vector<Shard>&)> on_lost = nullptr;
  // What failed in the background, and what the two above have thrown. From any thread.
  // Without it, each outage and each such exception is logged to standard error.
  std::function<void(const std::exception&)> on_error = nullptr;
  // How long admitted work is waited for after on_lost: 0 to 24 h.
  Duration drain{5000};
  // Ask for a fair share after registering (shard_rebalance). Else it gets what nobody owns.
  bool rebalance = true;
  // If an Admission shows no progress for this long (100 ms to 24 h), its logs latch, its open
  // transaction ends, and its shard moves. If on_gained or on_lost runs for this long, renewals
  // stop until it returns. Both are checked once a second. None means no limit.
  std::optional<Duration> max_stall = std::nullopt;
};

// Work for one key that is under way. Its shard is not given up while it exists, for at most
// ExecutorOptions::drain. Whether its writes are stored is decided by the epoch alone.
class Admission {
 public:
  Admission(Admission&&) noexcept = default;
  Admission& operator=(Admission&&) = delete;
  ~Admission();

  Shard shard() const;
  // Is stopped when the shard is being given up, just before on_lost. Finish the current step then,
  // and destroy the admission. A std::stop_callback runs in the thread of on_lost.
  std::stop_token stop_token() const;
  // Tells ExecutorOptions::max_stall that the work goes on. It sends nothing. These count as
  // progress too: the admission itself, open(), the start and the commit of a transact(), each
  // commit of a log from open(), and each entry of its restore().
  void progress() const;

  // The key's log in a namespace, at the shard's epoch: as Log::open. It is claimed once and kept
  // until it is closed or the shard is given up, which latches it. A refusal gives up this key
  // alone, and is reported with the next renewal, so that the shard gets an epoch above it.
  Log open(const std::string& ns) const;

  // Database::transact with the shard asserted: for tables that are protected by shard.
  void transact(const Work& work) const;
  auto transact(WorkWithResult auto&& work) const { return detail::transact(*this, work); }

 private:
  friend class Executor;
  Admission(std::shared_ptr<ExecutorState> state, std::string key);

  std::shared_ptr<ExecutorState> state_;
  std::shared_ptr<Stay> stay_;
  std::shared_ptr<Tenure> tenure_;
};

// Renews at a third of the remaining time, which it counts on CLOCK_BOOTTIME from before the call
// was sent, and registers again where the lease is gone. It also renews if shards have moved, which
// it asks every second and after a refused admit(). A shard is lost when it is asked back, is
// missing in an answer, the lease lapses, or at stop(). Then, in this order: admission closes,
// on_lost is called, admitted work is drained, the logs latch, the shard is released.
class Executor {
 public:
  // Sends nothing yet. ProgrammingError under Fencing::unfenced.
  Executor(const Database& database, ExecutorOptions options);
  Executor(const Executor&) = delete;
  Executor& operator=(const Executor&) = delete;
  ~Executor();  // stops

  // Registers, and returns after on_gained has returned for the first shards. May be repeated if it
  // throws. ProgrammingError: no such space, or it was started or stopped before.
  void start();

  // Sends nothing. Refused (lease_not_found) where the lease has lapsed, (other_writer) where the
  // key's shard is not this executor's or is being given up.
  Admission admit(const std::string& key) const;

  // For routing: whether the last answer has the key's shard, be the lease alive or not.
  bool owns(const std::string& key) const;
  // Those for which admission is open, ascending.
  std::vector<Shard> shards() const;
  // Returns the keys of the namespace that belong to these shards, in byte order. It reads all of
  // the namespace's keys, so pass all gained shards at once. ProgrammingError before start().
  std::vector<std::string> keys(const std::string& ns, const std::vector<Shard>& shards) const;
  // Of the lease; 0: lapsed.
  Duration remaining() const;

  // Renews now, for who has heard that shards have moved. Waits for no callback.
  void renew() const;

  // Gives all shards up and ends the lease, for good; a failure goes to on_error. When it returns
  // no callback runs any more. Inside its own callback, a trace or a transaction it closes
  // admission and returns, and the rest follows.
  void stop();

 private:
  std::shared_ptr<ExecutorState> state_;
};

}  // namespace client
}  // namespace fence

#endif
