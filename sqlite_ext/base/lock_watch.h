// When main's write lock was free, as the calls of one connection have found it.
#ifndef FENCE_SQLITE_EXT_LOCK_WATCH_H
#define FENCE_SQLITE_EXT_LOCK_WATCH_H

#include <cstdint>

namespace fence {

// A place in a queue whose process has given no sign of life for so long does not count: it was
// killed, or stopped. But a sign is a write, and nobody can give one while somebody else writes: so
// only silence counts that a connection has watched with the lock free.
constexpr int64_t place_ms = 1000;

class LockWatch {
 public:
  // Before the lock is asked for. In vain, it stays asked for until the next call has it.
  void ask(int64_t now_ms) noexcept { asked_ms_ = asked_ms_ == 0 ? now_ms : asked_ms_; }
  void have(int64_t now_ms) noexcept {
    const bool was_taken = now_ms - asked_ms_ > place_ms / 4;
    const bool looked_away = now_ms - had_ms_ > 2 * place_ms;
    free_from_ms_ = was_taken || looked_away ? now_ms : free_from_ms_;
    asked_ms_ = 0;
    had_ms_ = now_ms;
  }

  int64_t free_from_ms() const noexcept { return free_from_ms_; }

 private:
  int64_t asked_ms_ = 0;  // 0: it is not
  int64_t had_ms_ = 0;
  int64_t free_from_ms_ = 0;
};

}  // namespace fence

#endif
