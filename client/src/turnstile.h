// Keeps a rush of short calls from opening a connection for each thread.
#ifndef FENCE_CLIENT_TURNSTILE_H
#define FENCE_CLIENT_TURNSTILE_H

#include <condition_variable>
#include <deque>
#include <mutex>

#include "client/src/clock.h"

namespace fence {
inline namespace client {

// Up to 16 callers pass at once. A further one waits in line until another has returned. The first
// in line waits for at most 50 ms, because all of those calls may be waiting for locks.
class Turnstile {
 public:
  class Passage {
   public:
    explicit Passage(Turnstile* turnstile) : turnstile_(turnstile) { turnstile->enter(); }
    Passage(const Passage&) = delete;
    ~Passage() { turnstile_->leave(); }

   private:
    Turnstile* turnstile_;
  };

 private:
  static constexpr size_t most_without_waiting = 16;
  static constexpr Duration longest_hold{50};

  struct Caller {
    std::condition_variable woken;
    bool may_pass = false;
  };

  void enter() {
    std::unique_lock lock(mutex_);
    if (under_way_ < most_without_waiting) {
      ++under_way_;
      return;
    }
    Caller me;
    line_.push_back(&me);
    me.woken.wait(lock, [&] { return me.may_pass || line_.front() == &me; });
    if (!me.woken.wait_for(lock, longest_hold, [&] { return me.may_pass; })) {
      admit_first();
    }
  }

  void leave() {
    const std::lock_guard lock(mutex_);
    --under_way_;
    if (!line_.empty()) {
      admit_first();
    }
  }

  void admit_first() {
    ++under_way_;
    line_.front()->may_pass = true;
    line_.front()->woken.notify_one();
    line_.pop_front();
    if (!line_.empty()) {
      line_.front()->woken.notify_one();
    }
  }

  std::mutex mutex_;
  std::deque<Caller*> line_;
  size_t under_way_ = 0;
};

}  // namespace client
}  // namespace fence

#endif
