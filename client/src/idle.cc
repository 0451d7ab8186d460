#include "client/src/idle.h"

#include "client/src/lease/timing.h"

namespace fence {
inline namespace client {

namespace {

constexpr size_t kept_on_postgresql = 1;
constexpr size_t kept_on_sqlite = 8;

}  // namespace

IdleConnections::~IdleConnections() {
  std::unique_lock lock(mutex_);
  is_ending_ = true;
  ending_.notify_one();
  lock.unlock();
  if (closer_.joinable()) {
    closer_.join();
  }
}

std::unique_ptr<Connection> IdleConnections::take() {
  const std::lock_guard lock(mutex_);
  while (!connections_.empty()) {
    std::unique_ptr<Connection> newest = std::move(connections_.back());
    connections_.pop_back();
    if (newest->is_sound()) {
      return newest;
    }
  }
  return nullptr;
}

void IdleConnections::add(std::unique_ptr<Connection> connection) {
  const std::lock_guard lock(mutex_);
  if (!connection || (engine_ == Engine::sqlite && connections_.size() >= kept_on_sqlite)) {
    return;
  }
  connections_.push_back(std::move(connection));
  const std::optional<Instant> expiry = engine_ == Engine::sqlite ? std::nullopt : close_expired();
  if (!expiry || has_closer_) {
    return;
  }
  if (closer_.joinable()) {
    closer_.join();
  }
  // If no thread can be started, the next connection that comes back tries again.
  const auto start = [&] { closer_ = std::thread(&IdleConnections::close_surplus, this, *expiry); };
  has_closer_ = run_reported(start, nullptr);
}

void IdleConnections::drop() {
  const std::lock_guard lock(mutex_);
  connections_.clear();
}

std::optional<Instant> IdleConnections::close_expired() {
  for (; connections_.size() > kept_on_postgresql; connections_.pop_front()) {
    if (const Instant expiry = connections_.front()->used_at + idle_limit; now() < expiry) {
      return expiry;
    }
  }
  return std::nullopt;
}

// It sleeps first, or a surplus that comes and goes with each call would start a thread each time.
void IdleConnections::close_surplus(Instant first_expiry) {
  std::unique_lock lock(mutex_);
  std::optional<Instant> expiry = first_expiry;
  while (expiry && !wait_until(ending_, lock, *expiry, [this] { return is_ending_; })) {
    expiry = close_expired();
  }
  has_closer_ = false;
}

}  // namespace client
}  // namespace fence
