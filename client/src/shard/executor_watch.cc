// What the keeper looks at between two renewals: whether shards have moved, and whether work hangs.
#include "client/src/shard/executor_state.h"

namespace fence {
inline namespace client {

namespace {

constexpr Duration look_interval{1000};
// However many admissions are refused.
constexpr Duration least_between_looks{50};
// A database of 0.10.0 has no shard_revision, and would log an error every second.
constexpr Duration pause_without_function{60000};

}  // namespace

Instant Stay::last_progress() const {
  Instant last = progress;
  for (const auto& log : logs) {
    last = std::max(last, log->last_progress());
  }
  return last;
}

Instant ExecutorState::next_look() const {
  return looked_at_ + (look_soon_ ? least_between_looks : look_interval);
}

// A failure is ignored, because the next renewal brings the same news and reports its own.
void ExecutorState::look_at_revision(Held& held) {
  looked_at_ = now();
  look_soon_ = false;
  if (now() < asks_revision_from_) {
    return;
  }
  // A silent connection must not delay the renewal by much.
  const Duration timeout = std::min(pool_->timeout_within(lease_.granted()),
                                    std::max(left_until(lease_.renewal()), look_interval));
  held.unlock();
  Value revision;
  bool lacks_function = false;
  const bool is_answered = run_reported(
      [&] {
        revision =
            pool_->run(pool_->call("shard_revision", {options_.space}), Effect::none, timeout)
                .value();
      },
      [&](const std::exception& error) {
        lacks_function = dynamic_cast<const ProgrammingError*>(&error) != nullptr;
      });
  held.lock();
  if (lacks_function) {
    asks_revision_from_ = now() + pause_without_function;
  } else if (is_answered && revision.as<std::optional<int64_t>>() != lease_.revision()) {
    renew_soon_ = true;
  }
}

// An idle agent makes no progress either, so only open admissions count.
void ExecutorState::depose_stalled(Held& held) {
  const auto has_stalled = [this](const std::shared_ptr<Stay>& stay) {
    return now() - stay->last_progress() >= *options_.max_stall;
  };
  std::vector<std::pair<std::shared_ptr<Tenure>, std::shared_ptr<Stay>>> stalled;
  for (const auto& [shard, tenure] : tenures_) {
    const auto found = std::ranges::find_if(tenure->stays, has_stalled);
    if (!tenure->loss && found != tenure->stays.end() && tenure->depose_again <= now()) {
      stalled.emplace_back(tenure, *found);
    }
  }
  for (const auto& [tenure, stay] : stalled) {
    depose(held, tenure.get(), stay);
  }
}

void ExecutorState::depose(Held& held, Tenure* tenure, const std::shared_ptr<Stay>& stay) {
  const int shard = tenure->shard.number;
  const std::string why = "the work for the key " + in_quotes(stay->key) + stall_mark +
                          std::to_string((now() - stay->last_progress()).count()) + " ms";
  const bool is_news = !tenure->depose_again;
  const auto logs = stay->logs;
  const Duration timeout = pool_->timeout_within(lease_.granted());
  held.unlock();
  if (is_news) {
    background_.warn("gives up shard " + std::to_string(shard) + ", because " + why);
  }
  // A transaction that hangs keeps its rows, and on SQLite the lock that the depose needs.
  stay->breaker.trip();
  for (const auto& log : logs) {
    log->set_latch(Refused(why));
  }
  const bool is_recalled = background_.write([&] {
    pool_->run(pool_->call("shard_depose", {options_.space, shard}), Effect::commits, timeout);
  });
  held.lock();
  // A repeat after the move would depose the successor.
  tenure->depose_again = is_recalled ? Instant::max() : now() + look_interval;
  renew_soon_ = true;
  if (is_recalled) {
    tenure->stays.erase(stay);  // The drain must not wait for it.
  }
}

// Such an executor can neither take a shard up nor release one, so its lease has to expire.
bool ExecutorState::has_hanging_callback(Held& held) {
  if (!options_.max_stall || !callback_ || now() - callback_->began < *options_.max_stall) {
    return false;
  }
  if (!std::exchange(callback_->is_reported, true)) {
    const std::string line = std::string("stops renewing its lease, because ") + callback_->name +
                             stall_mark + std::to_string((now() - callback_->began).count()) +
                             " ms";
    held.unlock();
    background_.warn(line);
    held.lock();
  }
  return true;
}

}  // namespace client
}  // namespace fence
