#include "client/src/oplog/channel.h"

#include "client/src/lease/timing.h"

namespace fence {
inline namespace client {

namespace {

// Large batches get time for this rate.
constexpr size_t bytes_per_ms = 1000;

Duration time_to_send(const std::vector<Statement>& statements) {
  size_t bytes = 0;
  for (const Statement& statement : statements) {
    for (const Value& value : statement.values) {
      bytes += value.text().size();
    }
  }
  return Duration(bytes / bytes_per_ms);
}

}  // namespace

// A place in the line, for as long as this exists.
class Channel::Turn {
 public:
  explicit Turn(Channel* channel) : channel_(channel) {
    const std::lock_guard lock(channel->mutex_);
    place_ = channel->line_.emplace(channel->line_.end());
  }
  Turn(const Turn&) = delete;

  ~Turn() {
    const std::lock_guard lock(channel_->mutex_);
    channel_->line_.erase(place_);
    if (!channel_->line_.empty()) {
      channel_->line_.front().notify_one();
    }
  }

  bool comes_within(Duration time) const {
    std::unique_lock lock(channel_->mutex_);
    return place_->wait_for(lock, time, [this] { return place_ == channel_->line_.begin(); });
  }

 private:
  Channel* channel_;
  std::list<std::condition_variable>::iterator place_;
};

// A third of the lease exceeds call_deadline only where Options::timeout was raised to allow that.
Channel::Channel(std::shared_ptr<Pool> pool, Duration lease, Logger with_log)
    : timeout(pool->engine == Engine::sqlite  // which is never silent
                  ? pool->options.timeout
                  : std::min(pool->options.timeout, std::max(call_deadline(lease), lease / 3))),
      log(std::move(with_log)),
      pool_(std::move(pool)) {}

std::vector<Result> Channel::run_all(const std::vector<Statement>& statements, Effect effect,
                                     const std::function<bool()>& abandoned,
                                     std::optional<Duration> shorter) {
  // A page of a log has no known size.
  const bool reads_entries = statements.at(0).binary_rows;
  const Duration limit = reads_entries
                             ? pool_->options.timeout
                             : std::min(pool_->options.timeout, timeout + time_to_send(statements));
  pool_->require_no_transaction();
  const Turn turn(this);
  const Instant end = now() + pool_->options.timeout;
  while (!turn.comes_within(Duration(250))) {
    if (now() >= end || (abandoned && abandoned())) {
      throw Busy("the session's connection is busy with other calls");
    }
  }
  Terms terms{std::min(shorter.value_or(limit), limit), abandoned};
  terms.log = log;
  terms.connect_timeout = limit;  // a release may first have to connect over a slow link
  return pool_->run_all(statements, effect, terms);
}

}  // namespace client
}  // namespace fence
