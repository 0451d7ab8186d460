// What an Executor or Locks does with a failure that it has no caller to throw to.
#ifndef FENCE_CLIENT_BACKGROUND_H
#define FENCE_CLIENT_BACKGROUND_H

#include "client/src/lease/outage.h"
#include "client/src/pool.h"

namespace fence {
inline namespace client {

// Passes each failure to on_error. Without one, it logs to standard error as a Session does, once
// for each outage.
class Background {
 public:
  using OnError = std::function<void(const std::exception&)>;

  // The label begins each line of the log.
  Background(Pool* pool, std::string label, OnError on_error);

  // Runs a step that writes to the database, and returns whether it has succeeded.
  bool write(const std::function<void()>& step) noexcept;
  // The same for a step whose success does not end an outage, because writes may still fail.
  bool look(const std::function<void()>& step) noexcept;
  // Runs the application's callback of that name.
  void call_back(const char* name, const std::function<void()>& callback) const noexcept;
  // Tells of something that the application should know, in the same way.
  void warn(const std::string& line) const noexcept;

 private:
  void log(const std::optional<OutageEvent>& event) const;

  Pool* const pool_;
  const std::string label_;
  const OnError on_error_;
  Outage outage_;
};

}  // namespace client
}  // namespace fence

#endif
