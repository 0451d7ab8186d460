#include "sqlite_ext/delegation/commit_watch.h"

#include <algorithm>

#include "sqlite_ext/base/platform.h"
#include "sqlite_ext/engine/query.h"

namespace fence {

namespace {

// A sleep may miss sqlite3_interrupt for so long.
constexpr int64_t interrupt_ms = 250;

}  // namespace

int64_t Pace::interval_ms(int64_t ahead) {
  const int64_t now = boot_ms();
  began_ms_ = began_ms_ == 0 ? now : began_ms_;
  if (ahead != ahead_) {
    turn_ms_ = ahead < ahead_ ? (now - changed_ms_) / (ahead_ - ahead) : turn_ms_;
    changed_ms_ = now;
    ahead_ = ahead;
  }
  const int64_t expected_ms = ahead * std::max(turn_ms_, now - changed_ms_);
  // A slow line can speed up at any time. So a waiter near the front sleeps only briefly, and none
  // risks more than a quarter of the time that it has already waited.
  const int64_t wanted_ms = std::min({expected_ms / 2, ahead * (ahead + 4), (now - began_ms_) / 4});
  // After a longer sleep, it could be taken for dead.
  return std::clamp(std::max(wanted_ms, ahead * head_poll_ms), head_poll_ms, place_ms);
}

void sleep_interval(Call& call, int64_t until_ms, int64_t interval_ms) {
  int64_t left_ms = std::clamp(until_ms - boot_ms(), head_poll_ms, interval_ms);
  for (; left_ms > 0 && call.ok(); left_ms -= interrupt_ms) {
    sleep_ms(std::min(left_ms, interrupt_ms));
    check_interrupt(call);
  }
}

void CommitWatch::note(Call& call) {
  Attempt poll(call, polled_);
  const int64_t version = ask_number(poll, Sql::data_version);
  if (poll.ok()) {
    version_ = version;
  } else if (!poll.failure().is_busy()) {  // If it is busy, a commit is in progress.
    call.adopt(poll);
  }
}

void CommitWatch::wait(Call& call, int64_t until_ms, int64_t interval_ms) {
  const int64_t seen = version_;
  while (call.ok() && version_ == seen && boot_ms() < until_ms) {
    sleep_interval(call, until_ms, interval_ms);
    note(call);
  }
}

}  // namespace fence
