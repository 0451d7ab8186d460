// What belongs to one process: its secrets, its objects across fork(), its threads.
#ifndef FENCE_CLIENT_PROCESS_H
#define FENCE_CLIENT_PROCESS_H

#include <unistd.h>

#include <functional>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "fence/error.h"

namespace fence {
inline namespace client {

// A random UUID from the kernel, so that no copy of this process draws the same one.
std::string random_uuid();

// The state behind a handle. The child of a fork() must not touch it: the writer and the sockets
// are the parent's, its threads are gone, and its mutexes may be locked for ever.
class ProcessLocal {
 public:
  bool inherited() const noexcept { return getpid() != maker_; }

 private:
  pid_t maker_ = getpid();
};

template <typename State, typename... Arguments>
std::shared_ptr<State> make_local(Arguments&&... arguments) {
  return {new State(std::forward<Arguments>(arguments)...), [](State* state) {
            if (!state->inherited()) {
              delete state;
            }
          }};
}

template <typename State>
bool is_usable(const std::shared_ptr<State>& state) noexcept {
  return state && !state->inherited();
}

// The way from a handle to its state. A copy, since a callback may destroy the handle.
template <typename State>
std::shared_ptr<State> usable(const std::shared_ptr<State>& state) {
  if (!is_usable(state)) {
    throw ProgrammingError(
        state ? "this handle cannot be used after fork(); hint: call Database::open in the child "
                "process, which gives it a separate writer"
              : "this handle was moved from or unlocked");
  }
  return state;
}

// While one exists, this thread holds what threads of the library may be waiting for: a
// transaction, the turn of a log. So it must not wait for their end.
class Awaited {
 public:
  Awaited() noexcept;
  Awaited(const Awaited&) = delete;
  ~Awaited();
};

// The threads of one handle. Each keeps the handle's state alive.
class Threads {
 public:
  ~Threads();
  void start(std::function<void()> body);
  // False if this thread is one of them, or Awaited.
  bool may_wait() const noexcept;
  // Waits for their end, if it may.
  void join();

 private:
  std::mutex mutex_;
  std::vector<std::thread> threads_;
};

}  // namespace client
}  // namespace fence

#endif
