#include "sqlite_ext/delegation/commit_watch.h"

#include "sqlite_ext/base/platform.h"
#include "sqlite_ext/engine/connection.h"

namespace fence {

namespace {

// How often who comes next looks, and who comes after others.
constexpr int64_t head_ms = 1;
constexpr int64_t behind_ms = 5;

}  // namespace

void sleep_briefly() noexcept { sleep_ms(head_ms); }

bool CommitWatch::note(Failure* failure) noexcept {
  Use use(connection_, Sql::data_version);
  if (use.step()) {
    version_ = sqlite3_column_int64(use.get(), 0);
    return true;
  }
  Failure unread;
  unread.pass_on(connection_->db, use.rc());
  if (!unread.is_busy()) {  // busy: a commit is in progress
    *failure = unread;
  }
  return unread.is_busy();
}

bool CommitWatch::wait(int64_t until_ms, bool first, Failure* failure) noexcept {
  const int64_t seen = version_;
  while (version_ == seen && boot_ms() < until_ms) {
    sleep_ms(first ? head_ms : behind_ms);
    if (!note(failure)) {
      return false;
    }
  }
  return true;
}

}  // namespace fence
