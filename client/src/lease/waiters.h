// The calls of a session that wait for the same key. Only the first one polls, so the session has
// one place in the key's line, and sessions take turns however many waiters each has.
#ifndef FENCE_CLIENT_WAITERS_H
#define FENCE_CLIENT_WAITERS_H

#include <list>
#include <map>
#include <set>

#include "client/src/connection.h"
#include "client/src/process.h"
#include "fence/session.h"

namespace fence {
inline namespace client {

using KeyName = std::pair<std::string, std::string>;  // with its namespace first

// What the next waiter inherits if the first one gives up. Otherwise waiters with a limit would
// never reach the front of the line.
struct PlaceInLine {
  std::string writer = random_uuid();
  std::optional<Statement> undo;  // while the writer may be in the line, or own the key
  int64_t position = 0;
  Instant moved = now();
  bool logged = false;
  bool logged_failover = false;
};

// A queue campaigns as one call. Only its first waiter uses this.
struct Candidacy {
  PlaceInLine place;
  bool answered = false;                 // any poll was
  std::optional<Instant> refused_since;  // the first of the logins that were refused in a row
};

// Why a poll has not given the key to the waiters behind it.
struct Obstacle {
  Waiting waiting;
  bool failover = false;
  std::optional<Error> error;
};

class Waiter;

class Waiters {
 public:
  // most_polls: how many polls may have their turn at the same time.
  explicit Waiters(size_t most_polls) : most_polls_(most_polls) {}

  // The session has begun or ceased to own the key.
  void note_owned(const KeyName& key);
  void note_ended(const KeyName& key);
  // After a release of the key.
  void wake(const KeyName& key);

 private:
  friend class Waiter;
  struct Queue {
    std::list<Waiter*> waiters;
    std::shared_ptr<const Obstacle> latest;
    Candidacy candidacy;
  };
  using TickAndInterval = std::pair<std::optional<int64_t>, std::optional<Duration>>;

  const size_t most_polls_;
  std::mutex mutex_;  // also guards each Waiter
  std::map<KeyName, std::map<TickAndInterval, std::shared_ptr<Queue>>> queues_;
  std::multiset<KeyName> owned_;
  std::list<Waiter*> turns_;  // of those that poll again
};

// One call. Until it joins, it has a queue of its own. All its waits end when it is cancelled.
class Waiter {
 public:
  Waiter(Waiters* all, KeyName key, const Schedule& schedule, std::function<bool()> is_cancelled);
  Waiter(const Waiter&) = delete;

  void join();
  // Must follow join(). Returns whether no waiter is left, so that this one must resign.
  bool leave();
  Candidacy& candidacy() const { return queue_->candidacy; }

  // Waits until this is the first waiter, and then returns null. Returns the first one's obstacle
  // instead if that is not `seen`, or `end` has passed. While there is none, it waits beyond `end`,
  // because the job may be done, or the database down.
  std::shared_ptr<const Obstacle> await_front(Instant end, const Obstacle* seen);
  // For the first waiter. None: the others must poll for themselves.
  void share(std::optional<Obstacle> obstacle);

  // The time until the next poll. eager: the front of the line deserves a faster pace.
  Duration poll_pause(bool eager) const;
  // A release ends it, also one since the last poll began.
  void sleep_until(Instant end);
  // Polls after a call's first take turns, so that they leave connections for other calls.
  // The turn lasts as long as the result. A poll that may be the call's last needs
  // none: the one after a release, or at `end`.
  std::shared_ptr<void> await_turn(Instant end);

 private:
  friend class Waiters;
  void await(std::unique_lock<std::mutex>& lock, Instant end, const std::function<bool()>& holds);
  // Needs the mutex. Wakes the first `served` of those that remain.
  void step_out(std::list<Waiter*>* line, size_t served);

  Waiters* const all_;
  const KeyName key_;
  const Waiters::TickAndInterval schedule_;
  const std::function<bool()> is_cancelled_;
  std::shared_ptr<Waiters::Queue> queue_ = std::make_shared<Waiters::Queue>();
  std::condition_variable changed_;
  bool woken_ = false;
};

}  // namespace client
}  // namespace fence

#endif
