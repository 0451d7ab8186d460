// How a grant waits for its turn.
#include <algorithm>
#include <ctime>

#include "sqlite_ext/delegation/grant.h"
#include "sqlite_ext/engine/boot_clock.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/txn/own_transaction.h"

namespace fence {

namespace {

// How often who comes next looks, and who comes after others.
constexpr int64_t head_ms = 1;
constexpr int64_t behind_ms = 5;

void sleep_ms(int64_t ms) noexcept {
  const std::timespec time{0, static_cast<long>(ms * 1000000)};
  nanosleep(&time, nullptr);
}

// Rises when another connection has committed. Costs a fifth of a look.
bool read_version(Connection* connection, int64_t* version, Failure* failure) noexcept {
  Use use(connection, Sql::data_version);
  if (use.step()) {
    *version = sqlite3_column_int64(use.get(), 0);
    return true;
  }
  failure->pass_on(connection->db, use.rc());
  return false;
}

}  // namespace

// Without the lock: would there be anything to do under it? What is to be refused is refused there.
bool Grant::may_act() noexcept {
  Failure refused;
  if (!look(&refused)) {
    return !refused.is_busy();
  }
  const GrantVerdict verdict = judge();
  due_ms_ = verdict.look_again_ms;
  return verdict.action != GrantVerdict::Action::wait || seq_ == 0;
}

bool Grant::pause(Failure* failure) noexcept {
  const int64_t sign_ms = queue_.own.seen_ms + place_ms / 2;  // of life, for who comes after
  int64_t seen = 0;
  Failure unread;  // where somebody is committing
  if (!read_version(connection_, &seen, &unread) && !unread.is_busy()) {
    *failure = unread;
    return false;
  }
  for (;;) {
    if (may_act() || boot_ms() >= std::min(until_ms_, sign_ms)) {
      return true;
    }
    int64_t version = seen;
    while (version == seen && boot_ms() < std::min({until_ms_, sign_ms, due_ms_})) {
      sleep_ms(queue_.ahead > 0 ? behind_ms : head_ms);
      if (!read_version(connection_, &version, &unread) && !unread.is_busy()) {
        *failure = unread;
        return false;
      }
    }
    seen = version;
  }
}

// Where that fails the place is lost a little later, when no sign of life has come.
void Grant::leave() noexcept {
  if (seq_ == 0) {
    return;
  }
  const auto write = [&](WriteProgress*, Failure* refused) {
    const LockName& name = call_.lock.name;
    return read_queue(connection_, seal_key_, name, seq_, boot_ms(), 0, &queue_, refused) &&
           (!queue_.own_there || leave_queue(connection_, seal_key_, name, queue_.own, refused));
  };
  Failure unused;
  run_quickly(connection_, write, &unused);
}

// Something stood in the way of the lock, or has to be done before it.
bool Grant::recover(const Failure& tried, Failure* failure) noexcept {
  if (outcome_ == Outcome::unready && !tried.failed()) {
    return make_ready(failure);
  }
  if (tried.is_busy() && boot_ms() < until_ms_) {
    sleep_ms(head_ms);
    return true;
  }
  *failure = tried;
  return false;
}

bool Grant::run(Failure* failure) noexcept {
  until_ms_ = boot_ms() + call_.wait_ms;
  const auto write = [&](WriteProgress*, Failure* refused) { return act(refused); };
  for (;;) {
    Failure tried;
    connection_->lock_watch.ask(boot_ms());
    const bool done = run_quickly(connection_, write, &tried);
    if (done) {
      note_life(connection_, state_.home.life);
    }
    if (done && outcome_ == Outcome::granted) {
      return true;
    }
    if (done) {
      seq_ = queue_.own.seq;
      life_ = state_.home.life.incarnation;
    }
    if (!(done ? pause(failure) : recover(tried, failure))) {
      leave();
      return false;
    }
  }
}

}  // namespace fence
