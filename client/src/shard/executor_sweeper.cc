// Takes shards up and gives them up. It goes by the newest answer alone, so all that came during a
// slow callback are one sweep.
#include "client/src/shard/executor_state.h"

namespace fence {
inline namespace client {

void ExecutorState::sweep() {
  Held held(mutex_);
  while (!stopping_ || !tenures_.empty()) {
    close_what_is_lost();
    if (announce_losses(held) || latch_drained(held) || release_revoked(held)) {
      continue;
    }
    const bool gained = announce_gains(held);
    if (!std::exchange(swept_, true)) {
      changed_.notify_all();
    }
    if (!gained) {
      changed_.wait_for(held, nap_until(next_sweep()));
    }
  }
  swept_ = drained_ = true;
  changed_.notify_all();
}

Instant ExecutorState::next_sweep() const {
  Instant next = release_again_ > now() ? release_again_ : Instant::max();
  for (const auto& [shard, tenure] : tenures_) {
    next = std::min(next, tenure->drain_end.value_or(lease_.deadline()));
  }
  return next;
}

void ExecutorState::announce(Held& held, const char* name,
                             const std::function<void(const std::vector<Shard>&)>& callback,
                             const std::vector<Shard>& shards) {
  if (callback && !shards.empty()) {
    callback_ = Callback{name};
    held.unlock();
    background_.call_back(name, [&] { callback(shards); });
    held.lock();
    callback_.reset();
  }
}

bool ExecutorState::announce_losses(Held& held) {
  std::vector<Shard> lost;
  std::vector<std::stop_source> stops;
  for (const auto& [shard, tenure] : tenures_) {
    if (tenure->loss && !tenure->drain_end) {
      lost.push_back(tenure->shard);
      stops.push_back(tenure->stop);
    }
  }
  const auto stop_work = [&](const std::vector<Shard>& shards) {
    for (std::stop_source& stop : stops) {
      stop.request_stop();
    }
    if (options_.on_lost) {
      options_.on_lost(shards);
    }
  };
  announce(held, "on_lost", stop_work, lost);
  for (const Shard& shard : lost) {
    tenures_.at(shard.number)->drain_end = now() + options_.drain;
  }
  return !lost.empty();
}

bool ExecutorState::latch_drained(Held& held) {
  std::vector<std::pair<std::shared_ptr<LogState>, Error>> latches;
  const size_t before = tenures_.size();
  for (auto place = tenures_.begin(); place != tenures_.end();) {
    Tenure& tenure = *place->second;
    tenure.over = tenure.drain_end && (tenure.stays.empty() || now() >= *tenure.drain_end);
    if (!tenure.over) {
      ++place;
      continue;
    }
    for (const auto& log : std::exchange(tenure.logs, {})) {
      latches.emplace_back(log, *tenure.loss);
    }
    place = tenures_.erase(place);
  }
  if (tenures_.size() == before) {
    return false;
  }
  held.unlock();
  for (const auto& [log, why] : latches) {
    log->set_latch(why);
  }
  held.lock();
  return true;
}

bool ExecutorState::release_revoked(Held& held) {
  std::vector<Shard> drained;
  Json numbers(json_array());
  for (const int shard : lease_.revoked()) {
    if (tenures_.count(shard) == 0) {
      drained.push_back({shard, lease_.epochs().at(shard)});
      numbers.push(Json(json_integer(shard)));
    }
  }
  if (drained.empty() || now() < release_again_ || !lease_.is_alive(now())) {
    return false;
  }
  const Statement statement =
      pool_->call("shard_release", {options_.space, executor_, numbers.dump()});
  const Duration timeout = pool_->timeout_within(lease_.granted());
  held.unlock();
  const bool done = background_.write([&] { pool_->run(statement, Effect::commits, timeout); });
  held.lock();
  if (!done) {
    release_again_ = now() + Duration(250);
    renew_soon_ = true;  // If only the answer was lost, the shards may be back at a new epoch.
    changed_.notify_all();
    return true;
  }
  for (const Shard& shard : drained) {
    lease_.forget(shard.number, shard.epoch);
  }
  return true;
}

// A shard's next tenure begins when the one before is over.
bool ExecutorState::announce_gains(Held& held) {
  if (stopping_ || !lease_.is_alive(now())) {
    return false;
  }
  std::vector<Shard> gained;
  for (const auto& [shard, epoch] : lease_.epochs()) {
    if (tenures_.count(shard) == 0 && lease_.revoked().count(shard) == 0) {
      gained.push_back({shard, epoch});
      (tenures_[shard] = std::make_shared<Tenure>())->shard = gained.back();
    }
  }
  announce(held, "on_gained", options_.on_gained, gained);
  return !gained.empty();
}

}  // namespace client
}  // namespace fence
