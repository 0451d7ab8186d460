// The clocks: wall time, lease time, and the time for which the write lock was free.
#ifndef FENCE_SQLITE_EXT_CLOCK_H
#define FENCE_SQLITE_EXT_CLOCK_H

#include <cstdint>
#include <cstring>
#include <utility>

#include "sqlite_ext/base/platform.h"
#include "sqlite_ext/base/seal.h"

namespace fence {

class Call;
struct Connection;

// Which life of the machine this is. ZF012 where that cannot be found out.
BootId read_boot_id(Call& call);

// fence_clock_v1(boot[, file]): boot_ms() of that life of the machine; NULL in another one, and
// where no such file is open. For the views.
inline constexpr const char* clock_name = "fence_clock_v1";
int register_clock(Connection* connection) noexcept;

// Is it what its call finds on this connection?
bool clock_reached(Connection* connection) noexcept;

// When main's write lock was free, as the calls of one connection have found it.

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
    taken_until_ms_ = was_taken ? now_ms : taken_until_ms_;
    const bool looked_away = now_ms - had_ms_ > 2 * place_ms;
    free_from_ms_ = was_taken || looked_away ? now_ms : free_from_ms_;
    asked_ms_ = 0;
    had_ms_ = now_ms;
  }
  // A transaction that has taken a key keeps the lock from all waiters until it ends.
  void keep(int64_t now_ms) noexcept { kept_ms_ = kept_ms_ == 0 ? now_ms : kept_ms_; }
  void end_transaction() noexcept {
    if (kept_ms_ != 0) {
      asked_ms_ = std::exchange(kept_ms_, 0);
      have(boot_ms());
    }
  }

  // For a caller that can wait. It assumes that the lock was taken while it did not watch.
  int64_t free_from_ms() const noexcept { return free_from_ms_; }
  // For a caller that must answer now. It assumes that the lock was free while it did not watch.
  int64_t taken_until_ms() const noexcept { return taken_until_ms_; }

 private:
  int64_t asked_ms_ = 0;  // 0: it is not
  int64_t kept_ms_ = 0;   // 0: it is not
  int64_t had_ms_ = 0;
  int64_t free_from_ms_ = 0;
  int64_t taken_until_ms_ = 0;
};

}  // namespace fence

#endif
