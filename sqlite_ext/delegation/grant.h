// One call of delegation_grant, from its first try to its answer.
//
// Each try is a short transaction under main's write lock. It reads the key, asks core's
// judge_grant, and stores either the delegation or a place in the key's queue. Between tries the
// caller holds no lock, and polls, because SQLite tells nobody that another process has committed.
#ifndef FENCE_SQLITE_EXT_GRANT_H
#define FENCE_SQLITE_EXT_GRANT_H

#include "sqlite_ext/delegation/commit_watch.h"
#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/delegation/waiter_store.h"

namespace fence {

// The arguments of delegation_grant.
struct GrantCall {
  LockCall lock;
  int64_t lease_ms = 0;
  int64_t wait_ms = 0;
  std::string_view request_id;  // It is empty if none was given.
  Requester requester;

  bool has_request_id() const { return !request_id.empty(); }
  RequestMark mark() const {
    return mark_request(lock.name.scope, lock.name.key, lock.by.holder, request_id);
  }
};

class Grant {
 public:
  explicit Grant(const GrantCall& wanted) : wanted_(wanted), name_(wanted.lock.name) {}

  // Returns when the delegation is committed, or when the call has failed.
  void run(Call& call);

  // These are valid once it was granted.
  const LockState& state() const { return state_; }
  const GrantReceipt& answer() const { return answer_; }

 private:
  enum class Outcome : unsigned char {
    granted,
    queued,   // It has a place in the queue.
    unready,  // A new life or a longest lease must be flushed first.
    busy,     // Another connection had the write lock, and there is time left.
    failed,
  };

  // One try.
  Outcome try_once(Call& call);
  Outcome try_locked(Call& call);
  void read(Call& call);
  GrantVerdict judge();

  // What a try stores.
  void grant(Call& call, const GrantVerdict& verdict);
  void begin_delegation(Call& call, const GrantVerdict& verdict);
  void keep_waiting(Call& call);
  void take_place(Call& call);

  // What a try refuses.
  void check_room(Call& call) const;
  void check_quarantine(Call& call) const;
  void refuse_contended(Call& call) const;

  // Between tries, and after the last.
  void make_ready(Call& call);
  void pause(Call& call);
  bool is_worth_a_try(Call& call);
  void give_up_place(Call& call) const;

  const GrantCall& wanted_;
  const LockName& name_;
  int64_t until_ms_ = 0;  // It gives up then.
  GrantReceipt answer_;

  // The last read has found these.
  Arena texts_;  // Each read clears it, so that a long wait does not add up.
  LockState state_;
  Queue queue_;
  GrantReceipt earlier_answer_;  // It answered the same request before.
  int64_t epoch_ = 0;  // The membership must keep this epoch. It is 0 before the first read.

  // Its place in the queue, once that is committed.
  int64_t place_ = 0;       // This is the seq of its row, or 0.
  int64_t place_life_ = 0;  // It counts only in this life of the home.
  SealKey place_seal_key_;  // A read that fails leaves no key in state_.

  // These describe its wait.
  int64_t since_first_ = 0;    // It waits for the delegation that began with this counter.
  int64_t since_ms_ = 0;       // It has waited for that one since then.
  int64_t look_again_ms_ = 0;  // It reads again then, even if nobody commits.
  Pace pace_;
};

}  // namespace fence

#endif
