// Lets any thread end a transaction whose own thread hangs between two statements.
#ifndef FENCE_CLIENT_BREAKER_H
#define FENCE_CLIENT_BREAKER_H

#include <functional>
#include <mutex>
#include <utility>

namespace fence {
inline namespace client {

class Breaker {
 public:
  // The transaction's thread leaves its connection to `end`, which must not wait for the server.
  void arm(std::function<void()> end) {
    const std::lock_guard lock(mutex_);
    end_ = std::move(end);
    end_if_tripped();
  }

  // From its return on, the connection is that thread's again, unless it was ended.
  void disarm() {
    const std::lock_guard lock(mutex_);
    end_ = nullptr;
  }

  // For good: a transaction that runs a statement now is ended after it.
  void trip() {
    const std::lock_guard lock(mutex_);
    tripped_ = true;
    end_if_tripped();
  }

 private:
  void end_if_tripped() {
    if (tripped_ && end_) {
      std::exchange(end_, nullptr)();
    }
  }

  std::mutex mutex_;
  std::function<void()> end_;
  bool tripped_ = false;
};

}  // namespace client
}  // namespace fence

#endif
