#include "client/src/process.h"

#include <csignal>
#include <system_error>

#include "core/writer.h"

namespace fence {
inline namespace client {

namespace {

thread_local int awaited = 0;

// A new thread inherits the mask of its maker.
class BlockedSignals {
 public:
  BlockedSignals() noexcept {
    sigset_t all;
    sigfillset(&all);
    for (const int fault : {SIGSEGV, SIGBUS, SIGFPE, SIGILL}) {
      sigdelset(&all, fault);
    }
    pthread_sigmask(SIG_BLOCK, &all, &before_);
  }
  ~BlockedSignals() { pthread_sigmask(SIG_SETMASK, &before_, nullptr); }

 private:
  sigset_t before_{};
};

}  // namespace

std::string random_uuid() {
  std::string digits(32, '\0');
  if (getentropy(digits.data(), digits.size()) != 0) {
    throw std::system_error(errno, std::generic_category(), "getentropy");
  }
  for (char& digit : digits) {
    digit = "0123456789abcdef"[digit & 15];
  }
  UuidText uuid{};
  spell_uuid(digits, &uuid);
  return uuid.text;
}

Awaited::Awaited() noexcept { ++awaited; }
Awaited::~Awaited() { --awaited; }

// Who is left here has let go of the state, and is about to end.
Threads::~Threads() {
  for (std::thread& thread : threads_) {
    thread.detach();
  }
}

void Threads::start(std::function<void()> body) {
  const BlockedSignals blocked;
  const std::lock_guard lock(mutex_);
  threads_.emplace_back([body = std::move(body)] {
    const Awaited for_good;
    body();
  });
}

void Threads::join() {
  if (awaited > 0) {
    return;
  }
  const std::lock_guard lock(mutex_);
  for (std::thread& thread : threads_) {
    thread.join();
  }
  threads_.clear();
}

}  // namespace client
}  // namespace fence
