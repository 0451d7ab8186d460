#include "client/src/warnings.h"

#include <array>
#include <atomic>
#include <cstdio>

#include "client/src/failure.h"
#include "client/src/process.h"

namespace fence {
inline namespace client {

namespace {

// It takes no mutex, which a fork() could copy while it is locked.
bool is_new(const std::string& message) {
  static std::array<std::atomic<size_t>, 4096> told;
  const size_t hash = std::hash<std::string>()(message) | 1U;  // 0 is a free slot
  for (std::atomic<size_t>& slot : told) {
    size_t found = 0;
    if (slot.compare_exchange_strong(found, hash) || found == hash) {
      return found == 0;
    }
  }
  for (std::atomic<size_t>& slot : told) {
    slot = 0;
  }
  told[0] = hash;
  return true;
}

}  // namespace

void log_to_stderr(const std::string& line) { std::fprintf(stderr, "fence: %s\n", line.c_str()); }

void log_cannot_evict(const std::string& message, const std::string& remedy, const Logger& log) {
  if (is_new(message)) {
    const Awaited in_callback;
    (log ? log : log_to_stderr)(escaped(message + "; " + remedy));
  }
}

}  // namespace client
}  // namespace fence
