// What a caller is told about its request: nothing that the log does not hold.
#ifndef FENCE_INVOCATION_H
#define FENCE_INVOCATION_H

#include <memory>
#include <string>

#include "fence/log.h"

namespace fence {
inline namespace client {

// Stands between the thread that works on a request and those that answer its caller. Copies are
// the same invocation.
//
//   invocation.accept(log.append("started"));
//   invocation.publish(log.append("finished: " + result), result);
class Invocation {
 public:
  enum class Stage { pending, accepted, finished, cancelled };

  explicit Invocation(Log log);

  // Each takes a receipt of this handle for an entry that was committed after the step before.
  // ProgrammingError for any other receipt, and once it is finished or cancelled.
  void accept(const Receipt& receipt) const;
  void publish(const Receipt& receipt, std::string result) const;
  void acknowledge_cancel(const Receipt& receipt) const;

  // Waits until the stage, or a later one, is reached or the time is over, and returns where it is
  // then. Where the log latches before that it throws the latch's error: the caller should ask the
  // key's new owner (Router::send does).
  Stage wait(Stage stage, Duration timeout) const;

  // What was published; none before.
  std::optional<std::string> result() const;

 private:
  struct Progress;
  void advance(const Receipt& receipt, Stage stage, std::optional<std::string> result) const;

  Log log_;
  std::shared_ptr<Progress> progress_;
};

}  // namespace client
}  // namespace fence

#endif
