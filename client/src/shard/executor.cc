#include "fence/executor.h"

#include "client/src/access.h"
#include "client/src/shard/executor_state.h"

namespace fence {
inline namespace client {

Admission::Admission(std::shared_ptr<ExecutorState> state, std::string key)
    : state_(std::move(state)),
      stay_(std::make_shared<Stay>(std::move(key))),
      tenure_(state_->admit(stay_)) {}

Admission::~Admission() {
  if (is_usable(state_)) {
    state_->leave(tenure_.get(), stay_);
  }
}

Shard Admission::shard() const {
  usable(state_);
  return tenure_->shard;
}

std::stop_token Admission::stop_token() const {
  usable(state_);
  return tenure_->stop.get_token();
}

void Admission::progress() const {
  usable(state_);
  stay_->progress = now();
}

Log Admission::open(const std::string& ns) const {
  return Access::log(usable(state_)->open(tenure_, std::shared_ptr(stay_).get(), ns));
}

void Admission::transact(const Work& work) const {
  usable(state_)->transact(std::shared_ptr(tenure_).get(), std::shared_ptr(stay_).get(), work);
}

Executor::Executor(const Database& database, ExecutorOptions options) {
  Access::pool(database)->require_fencing("an Executor");
  require_range("ExecutorOptions::drain", options.drain);
  if (options.max_stall) {
    require_range("ExecutorOptions::max_stall", *options.max_stall, Duration(100));
  }
  state_ = make_local<ExecutorState>(Access::pool(database), std::move(options));
}

Executor::~Executor() { stop(); }

void Executor::start() { usable(state_)->start(); }

Admission Executor::admit(const std::string& key) const { return {usable(state_), key}; }
bool Executor::owns(const std::string& key) const { return usable(state_)->owns(key); }
std::vector<Shard> Executor::shards() const { return usable(state_)->shards(); }
Duration Executor::remaining() const { return usable(state_)->remaining(); }
void Executor::renew() const { usable(state_)->renew(); }

std::vector<std::string> Executor::keys(const std::string& ns,
                                        const std::vector<Shard>& shards) const {
  return usable(state_)->keys(ns, shards);
}

void Executor::stop() {
  if (is_usable(state_)) {
    std::shared_ptr(state_)->stop();
  }
}

}  // namespace client
}  // namespace fence
