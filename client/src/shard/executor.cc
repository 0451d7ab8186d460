#include "fence/executor.h"

#include "client/src/access.h"
#include "client/src/shard/executor_state.h"

namespace fence {
inline namespace client {

Admission::Admission(std::shared_ptr<ExecutorState> state, std::string key)
    : state_(std::move(state)), key_(std::move(key)), tenure_(state_->admit(key_)) {}

Admission::~Admission() {
  if (is_usable(state_)) {
    state_->leave(tenure_.get());
  }
}

Shard Admission::shard() const {
  usable(state_);
  return tenure_->shard;
}

Log Admission::open(const std::string& ns) const {
  return Access::log(usable(state_)->open(tenure_, ns, key_));
}

void Admission::transact(const Work& work) const {
  usable(state_)->transact(std::shared_ptr(tenure_).get(), work);
}

Executor::Executor(const Database& database, ExecutorOptions options) {
  Access::pool(database)->require_fencing("an Executor");
  require_range("ExecutorOptions::drain", options.drain);
  state_ = make_local<ExecutorState>(Access::pool(database), std::move(options));
}

Executor::~Executor() { stop(); }

void Executor::start() { usable(state_)->start(); }

Admission Executor::admit(const std::string& key) const { return {usable(state_), key}; }
bool Executor::owns(const std::string& key) const { return usable(state_)->owns(key); }
std::vector<Shard> Executor::shards() const { return usable(state_)->shards(); }
Duration Executor::remaining() const { return usable(state_)->remaining(); }
void Executor::renew() const { usable(state_)->renew(); }

void Executor::stop() {
  if (is_usable(state_)) {
    std::shared_ptr(state_)->stop();
  }
}

}  // namespace client
}  // namespace fence
