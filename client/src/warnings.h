// The server's warning about a session that it cannot evict, and the library's default log.
#ifndef FENCE_CLIENT_WARNINGS_H
#define FENCE_CLIENT_WARNINGS_H

#include <functional>
#include <string>

namespace fence {
inline namespace client {

using Logger = std::function<void(const std::string&)>;

void log_to_stderr(const std::string& line);

// Logs it once in this process, although the server repeats it on every connection. An empty log
// means standard error.
void log_cannot_evict(const std::string& message, const std::string& remedy, const Logger& log);

// Whether log_cannot_evict has made this line.
inline bool says_cannot_evict(const std::string& line) {
  return line.rfind("fence cannot evict ", 0) == 0;
}

// In the line that tells of a stall, before its duration.
constexpr const char* stall_mark = " has stalled for ";

// In the line and the error that tell of a wait for failover_wait.
constexpr const char* failover_mark = "may have a lease that a failover or restore has lost";

}  // namespace client
}  // namespace fence

#endif
