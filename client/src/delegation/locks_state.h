// What stands behind Locks: a local lock for each key, and the delegations that are kept. Who locks
// asks for a grant (locks_grant.cc); a keeper for each home renews and gives back
// (locks_keeper.cc).
#ifndef FENCE_CLIENT_LOCKS_STATE_H
#define FENCE_CLIENT_LOCKS_STATE_H

#include <list>
#include <map>
#include <memory>
#include <set>

#include "client/src/background.h"
#include "client/src/delegation/home_map.h"
#include "client/src/doorbell.h"
#include "client/src/json.h"
#include "fence/locks.h"

namespace fence {
inline namespace client {

using LockName = std::pair<std::string, std::string>;  // scope, key

// One tenure of a key. The first three never change; the rest is guarded by the LocksState.
struct Grant {
  LockName name;
  size_t home = 0;
  // Writes state this one, never a later one: that could be of a tenure after somebody else's.
  std::string token;
  std::string newest_token;  // a release must state it
  Instant deadline;
  Instant used;
  uint64_t section = UINT64_MAX;  // the number of its last one that has ended
  bool recovery = false;          // for its first section; guarded by the key's turn
  bool recalled = false;
  std::optional<Error> loss;
  std::set<std::string> accepted_at;  // other databases, by their writer; guarded by the turn

  bool is_live(Instant at = now()) const noexcept { return !loss && at < deadline; }
  bool admits(Instant at = now()) const noexcept { return is_live(at) && !recalled; }
};

class LocksState : public ProcessLocal, public std::enable_shared_from_this<LocksState> {
 public:
  LocksState(std::vector<std::shared_ptr<Pool>> pools, LockOptions options);

  // As the calls of Locks.
  std::shared_ptr<Grant> lock(const LockName& name, Duration wait);
  void give_back(const LockName& name);
  void close();

  // As those of Lock. elsewhere: nullptr for the key's home.
  void unlock(Grant* grant);
  Duration remaining(const Grant& grant);
  bool is_recalled(const Grant& grant);
  void transact(Grant* grant, Pool* elsewhere, const Work& work);
  void assert_in(const std::shared_ptr<Grant>& section, Transaction* transaction);

 private:
  using Held = std::unique_lock<std::mutex>;

  struct Slot {
    // Who stands first has the key's turn: alone in locking it, asking for it, or giving it back.
    std::list<std::condition_variable> line;
    bool keeper_first = false;
    std::shared_ptr<Grant> grant;
    // Of another holder: no recall of that token is sent before that time.
    std::string recalled_token;
    Instant recall_again;
    // A commit went unanswered, and can land for as long as its tenure lasts: in the middle of the
    // next section. So none is admitted before the home has confirmed a release.
    bool in_doubt = false;
    bool recovery = false;  // said by a grant that was handed back unused
    Instant touched = now();

    // Of one without a grant and a line. An hour is twelve of the longest leases.
    Instant forget_at() const {
      return in_doubt || recovery ? touched + std::chrono::hours(1) : recall_again;
    }
  };

  struct Home {
    Doorbell doorbell;
    bool has_keeper = false;
    size_t grants = 0;
    Instant renew_at = Instant::max();
    Instant poll_at;
    Instant poll_until;    // so long recalls are asked for, although somebody listens
    Instant strays_until;  // so long it may have granted what no slot knows of
    std::string life;      // the highest membership epoch and incarnation in its tokens
  };

  // With mutex_.
  void require_open() const;
  void pass_turn(const LockName& name);
  void wake_keeper(size_t home);
  uint64_t oldest_to_keep(size_t home) const;
  void expect_strays(size_t home, Duration within);
  // Lets go of mutex_ meanwhile. False: the home has not answered.
  bool release(Held& held, Slot* slot);

  // What the home has answered, if it has.
  std::optional<bool> release_token(size_t home, const LockName& name, const std::string& token);
  void note_failure(Grant* grant, const Error& error);
  Statement by_token(const Pool& pool, const char* function, const Grant& grant);

  // With the key's turn.
  void acquire(const LockName& name, Slot* slot, Instant end);
  void contend(const LockName& name, Slot* slot, Instant end);
  void request(const HomeMap& map, const LockName& name, Slot* slot, Duration wait);
  void install(const HomeMap& map, Slot* slot, const std::shared_ptr<Grant>& grant,
               const std::string& life_before);
  void recall(size_t home, const LockName& name, Slot* slot, const std::string& token);
  std::shared_ptr<const HomeMap> home_map();

  void keep(size_t home);
  Instant ask_what_is_due(size_t home, bool listening, bool notified);
  void renew(size_t home);
  void poll(size_t home);
  std::shared_ptr<Grant> match(Held& held, size_t home, const LockName& name,
                               const std::string& token);
  void release_unwanted(size_t home);
  void release_at_close(size_t home);

  const std::vector<std::shared_ptr<Pool>> pools_;
  const LockOptions options_;
  const std::string holder_ = random_uuid();
  std::deque<Background> backgrounds_;  // one for each pool
  Threads threads_;

  // Guards the rest. Never held across a statement or a callback.
  std::mutex mutex_;
  std::map<LockName, Slot> slots_;
  std::vector<Home> homes_;  // one for each pool
  std::shared_ptr<const HomeMap> map_;
  uint64_t sections_ = 0;
  bool map_doubted_ = true;
  bool closed_ = false;
};

}  // namespace client
}  // namespace fence

#endif
