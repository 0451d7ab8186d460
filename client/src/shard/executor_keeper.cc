// Keeps the lease.
#include "client/src/attempts.h"
#include "client/src/shard/executor_state.h"

namespace fence {
inline namespace client {

namespace {

// However many refusals ask for a renewal.
constexpr Duration least_between_renewals{10};

Json shard_at(int shard, int64_t epoch) {
  return Json(json_object())
      .set("shard", Json(json_integer(shard)))
      .set("epoch", Json::string(std::to_string(epoch)));
}

std::string claimed(const Lease& lease) {
  Json list(json_array());
  for (const auto& [shard, epoch] : lease.epochs()) {
    list.push(shard_at(shard, epoch));
  }
  return list.dump();
}

}  // namespace

void ExecutorState::keep() {
  int failures = 0;
  Held held(mutex_);
  for (;;) {
    const Duration pause =
        failures == 0 ? least_between_renewals
                      : pause_after(failures, {0, least_between_renewals,
                                               std::min(lease_.granted() / 6, Duration(2000))});
    wait_until(changed_, held, now() + pause, [this] { return drained_; });
    wait_for_renewal(held);
    if (drained_) {
      break;
    }
    const bool registered = registered_;
    held.unlock();
    const bool done = background_.write([&] {
      registered ? renew() : register_lease();
      ask_for_share();
    });
    failures = done ? 0 : std::min(failures + 1, 30);
    held.lock();
  }
  deregister(held);
}

// Stalls are checked first, because a renewal could wait for the lock of work that hangs.
void ExecutorState::wait_for_renewal(Held& held) {
  const auto is_due = [this] {
    return renew_soon_ || wants_share_ || !registered_ || now() >= lease_.renewal();
  };
  while (!drained_) {
    if (options_.max_stall) {
      depose_stalled(held);
    }
    if (has_hanging_callback(held)) {
      wait_until(changed_, held, Instant::max(),
                 [this] { return !callback_ || !callback_->is_reported; });
    } else if (is_due()) {
      return;
    } else if (now() >= next_look()) {
      look_at_revision(held);
    } else {
      const Instant look = next_look();
      wait_until(changed_, held, std::min(look, lease_.renewal()),
                 [&] { return drained_ || is_due() || next_look() < look; });
    }
  }
}

void ExecutorState::deregister(Held& held) {
  const Statement farewell =
      pool_->call("executor_deregister", {options_.space, std::exchange(executor_, random_uuid())});
  const Duration timeout = pool_->timeout_within(lease_.granted());
  registered_ = false;
  lease_.end();
  held.unlock();
  background_.write([&] { pool_->run(farewell, Effect::commits, timeout); });
}

// A lease that has only lapsed is taken up again, with its epochs; one that has ended never is.
void ExecutorState::register_lease() {
  Held held(mutex_);
  const Statement statement =
      pool_->call("executor_register",
                  {options_.space, executor_, pool_->writer, options_.address, claimed(lease_)});
  const Duration timeout =
      swept_ ? pool_->timeout_within(lease_.granted()) : pool_->options.timeout;
  held.unlock();
  try {
    const Instant sent = now();
    const Result result = pool_->run(statement, Effect::commits, timeout);
    held.lock();
    registered_ = true;
    wants_share_ = options_.rebalance;
    take_answer(result, sent);
  } catch (const Refused& refusal) {
    held.lock();
    if (refusal.code() == Code::lease_not_found) {
      executor_ = random_uuid();
    }
    throw;
  }
}

void ExecutorState::ask_for_share() {
  Held held(mutex_);
  if (wants_share_) {
    const Duration timeout = pool_->timeout_within(lease_.granted());
    held.unlock();
    pool_->run(pool_->call("shard_rebalance", {options_.space}), Effect::commits, timeout);
    held.lock();
    wants_share_ = false;
  }
}

void ExecutorState::renew() {
  Held held(mutex_);
  const std::string executor = executor_;
  const Evidence reported = evidence_;
  Json fenced(json_array());
  for (const auto& [shard, seen] : reported) {
    fenced.push(shard_at(shard, seen.first).set("other_writer", Json(json_boolean(seen.second))));
  }
  const Statement statement =
      pool_->call("executor_renew", {options_.space, executor, claimed(lease_), fenced.dump()});
  const Duration timeout = pool_->timeout_within(lease_.granted());
  renew_soon_ = false;
  held.unlock();
  try {
    const Instant sent = now();
    const Result result = pool_->run(statement, Effect::commits, timeout);
    held.lock();
    if (evidence_ == reported) {
      evidence_.clear();
    }
    if (registered_ && executor == executor_) {
      take_answer(result, sent);
    }
  } catch (const Refused& refusal) {
    held.lock();
    if (refusal.code() == Code::lease_not_found && executor == executor_) {
      registered_ = false;
      lease_.end();
      close_what_is_lost();
      changed_.notify_all();
    }
    throw;
  }
}

void ExecutorState::take_answer(const Result& result, Instant sent) {
  close_what_is_lost();  // a lapse counts, also where nobody has looked before this answer came
  lease_.apply(Json::parse(result.value().text()), sent, now());
  close_what_is_lost();
  changed_.notify_all();
}

}  // namespace client
}  // namespace fence
