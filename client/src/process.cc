#include "client/src/process.h"

#include <system_error>

#include "core/base/writer.h"

namespace fence {
inline namespace client {

namespace {

thread_local int awaited = 0;
thread_local const Threads* member_of = nullptr;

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
  const std::lock_guard lock(mutex_);
  threads_.emplace_back([this, body = std::move(body)] {
    member_of = this;
    body();
  });
}

bool Threads::may_wait() const noexcept { return !(member_of == this || awaited > 0); }

void Threads::join() {
  if (!may_wait()) {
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
