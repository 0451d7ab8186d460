#include "client/src/lease/waiters.h"

#include <ranges>

#include "client/src/lease/timing.h"

namespace fence {
inline namespace client {

void Waiters::note_owned(const KeyName& key) {
  const std::lock_guard lock(mutex_);
  owned_.insert(key);
}

void Waiters::note_ended(const KeyName& key) {
  const std::lock_guard lock(mutex_);
  owned_.extract(key);  // only one: a successor may have won before the loss was noticed
}

void Waiters::wake(const KeyName& key) {
  const std::lock_guard lock(mutex_);
  if (const auto found = queues_.find(key); found != queues_.end()) {
    for (const auto& [schedule, queue] : found->second) {
      queue->waiters.front()->woken_ = true;
      queue->waiters.front()->changed_.notify_one();
    }
  }
}

Waiter::Waiter(Waiters* all, KeyName key, const Schedule& schedule,
               std::function<bool()> is_cancelled)
    : all_(all),
      key_(std::move(key)),
      schedule_(schedule.tick, schedule.min_interval),
      is_cancelled_(std::move(is_cancelled)) {}

void Waiter::join() {
  std::list<Waiter*> entry{this};  // allocated first, so that a failure leaves no empty queue
  const std::lock_guard lock(all_->mutex_);
  queue_ = all_->queues_[key_].try_emplace(schedule_, queue_).first->second;
  queue_->waiters.splice(queue_->waiters.end(), entry);
}

bool Waiter::leave() {
  const std::lock_guard lock(all_->mutex_);
  if (queue_->waiters.empty()) {  // it has not joined
    return true;
  }
  step_out(&queue_->waiters, 1);
  if (!queue_->waiters.empty()) {
    return false;
  }
  const auto of_key = all_->queues_.find(key_);
  of_key->second.erase(schedule_);
  if (of_key->second.empty()) {
    all_->queues_.erase(of_key);
  }
  return true;
}

std::shared_ptr<const Obstacle> Waiter::await_front(Instant end, const Obstacle* seen) {
  std::unique_lock lock(all_->mutex_);
  const auto is_first = [&] { return queue_->waiters.front() == this; };
  const auto& latest = queue_->latest;
  await(lock, end, [&] { return is_first() || (latest && latest.get() != seen); });
  await(lock, Instant::max(), [&] { return is_first() || latest; });
  return is_first() && now() < end ? nullptr : latest;
}

// The others find it after their naps. Waking them all for each poll would cost more.
void Waiter::share(std::optional<Obstacle> obstacle) {
  const std::lock_guard lock(all_->mutex_);
  queue_->latest = obstacle ? std::make_shared<Obstacle>(std::move(*obstacle)) : nullptr;
}

Duration Waiter::poll_pause(bool eager) const {
  const std::lock_guard lock(all_->mutex_);
  if (all_->owned_.count(key_) > 0) {  // its release wakes this, which polls to notice a depose
    return longest_poll_pause;
  }
  const PlaceInLine& place = candidacy().place;
  const Duration least(2 * std::max<int64_t>(place.position, 1));
  Duration pause = std::max((now() - place.moved) / 10, least);
  if (eager && place.position == 1) {
    pause = std::min(pause, eager_poll_pause * static_cast<int64_t>(all_->queues_.size()));
  }
  return std::min(pause, longest_poll_pause);
}

void Waiter::sleep_until(Instant end) {
  std::unique_lock lock(all_->mutex_);
  await(lock, end, [this] { return woken_; });
}

std::shared_ptr<void> Waiter::await_turn(Instant end) {
  std::shared_ptr<void> turn(this, [](Waiter* waiter) {
    const std::lock_guard lock(waiter->all_->mutex_);
    waiter->step_out(&waiter->all_->turns_, waiter->all_->most_polls_);
  });
  std::unique_lock lock(all_->mutex_);
  all_->turns_.push_back(this);
  await(lock, end, [this] {
    return woken_ ||
           std::ranges::count(all_->turns_ | std::views::take(all_->most_polls_), this) > 0;
  });
  if (std::exchange(woken_, false)) {
    candidacy().place.moved = now();  // the line is about to move
  }
  return turn;
}

// In naps, since a signal handler that cancels cannot wake a thread.
void Waiter::await(std::unique_lock<std::mutex>& lock, Instant end,
                   const std::function<bool()>& holds) {
  while (!holds() && now() < end && !is_cancelled_()) {
    changed_.wait_for(lock, std::min(left_until(end), Duration(50)));
  }
}

void Waiter::step_out(std::list<Waiter*>* line, size_t served) {
  line->remove(this);
  for (Waiter* next : *line | std::views::take(served)) {
    next->changed_.notify_one();
  }
}

}  // namespace client
}  // namespace fence
