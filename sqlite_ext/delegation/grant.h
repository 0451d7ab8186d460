// One call of delegation_grant, from its first look to its answer.
//
// A look costs no lock; what it finds possible is judged again under main's write lock, and done
// there. Who has to wait takes a place in the queue of the key and looks every few milliseconds:
// SQLite tells nobody that another process has committed.
#ifndef FENCE_SQLITE_EXT_GRANT_H
#define FENCE_SQLITE_EXT_GRANT_H

#include "sqlite_ext/delegation/commit_watch.h"
#include "sqlite_ext/delegation/delegation_store.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/delegation/waiter_store.h"

namespace fence {

struct GrantCall {
  LockCall lock;
  int64_t lease_ms = 0;
  int64_t wait_ms = 0;
  std::string_view request;  // empty: not named
  Requester requester;

  RequestMark mark() const noexcept {
    return mark_request(lock.name.scope, lock.name.key, lock.by.holder, request);
  }
};

class Grant {
 public:
  Grant(Connection* connection, const GrantCall& call) noexcept
      : connection_(connection), call_(call) {}
  Grant(const Grant&) = delete;
  Grant& operator=(const Grant&) = delete;

  // What it refuses with has its texts here, so this must outlive the failure.
  bool run(Failure* failure) noexcept;
  // As it was granted.
  const LockState& state() const noexcept { return state_; }
  const GrantReceipt& answer() const noexcept { return answer_; }

 private:
  enum class Outcome : unsigned char {
    failed,
    granted,
    waits,
    unready,  // something has to be flushed first
  };

  // Reads what there is; refuses where it need not be looked at any further.
  bool look(Failure* failure) noexcept;
  bool check_still_waits(Failure* failure) noexcept;
  bool is_ready() const noexcept;
  GrantVerdict judge() noexcept;

  // Under the lock.
  bool act(Failure* failure) noexcept;
  bool renew_own(Failure* failure) noexcept;
  bool take_over(const GrantVerdict& verdict, Failure* failure) noexcept;
  bool wait_on(const GrantVerdict& verdict, Failure* failure) noexcept;
  bool check_room(Failure* failure) noexcept;
  bool check_quarantine(Failure* failure) noexcept;
  bool refuse_contended(Failure* failure) const noexcept;

  bool make_ready(Failure* failure) noexcept;
  // Until there is something to do under the lock. False: failed.
  bool pause(Failure* failure) noexcept;
  bool may_act() noexcept;
  bool recover(const Failure& tried, Failure* failure) noexcept;
  void leave() noexcept;

  Connection* connection_;
  const GrantCall& call_;
  Arena arena_;
  LockState state_;
  Queue queue_;
  Pace pace_;
  GrantReceipt earlier_;  // of the same request
  GrantReceipt answer_;
  Outcome outcome_ = Outcome::failed;

  int64_t epoch_ = 0;        // of the membership under which it began; 0: not yet known
  int64_t until_ms_ = 0;     // when it gives up
  int64_t due_ms_ = 0;       // when to look again, whatever happens
  int64_t seq_ = 0;          // its place in the queue; 0: none
  int64_t life_ = 0;         // of the home, in which it took that place
  int64_t since_ms_ = 0;     // since when it waits for the delegation that stands there
  int64_t since_first_ = 0;  // which that is
  SealKey seal_key_;
};

}  // namespace fence

#endif
