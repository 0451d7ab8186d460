// Record locks. The delegation of a key is kept after unlock(), so locking it again is a local lock
// and nothing else, until another process asks for it.
#ifndef FENCE_LOCKS_H
#define FENCE_LOCKS_H

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "fence/database.h"

namespace fence {
inline namespace client {

class LocksState;
struct Grant;

struct LockOptions {
  Duration lease{30000};  // 100 ms to 300 s; renewed at a third
  // Hear of recalls by LISTEN, on one more connection, where that works: on PostgreSQL without a
  // pooler. Switch it off where others wait by delegation_grant alone, which notifies nobody.
  bool listen = true;
  // How often recalls are asked for otherwise, while a key is kept: 1 ms to 24 h. Together with the
  // longest critical section it should stay below recall_grace (300 ms).
  Duration poll{50};
  // A key goes back when it was not locked for so long (0 to 24 h), or so many others were since.
  Duration keep{60000};
  size_t most_kept = 1000;
  std::string node;  // this process among the participants, where the membership lists any
  // What failed in the background. From any thread; it may close, but must not lock. Without it,
  // each outage is logged to standard error.
  std::function<void(const std::exception&)> on_error;
};

// One critical section. Not re-entrant.
class Lock {
 public:
  Lock(Lock&&) noexcept = default;
  Lock& operator=(Lock&&) = delete;
  ~Lock();  // unlocks

  // The fencing token, to pass along with effects outside the database. It stays the same while the
  // delegation is kept, and the next one's is greater as text.
  const std::string& token() const;
  // The first section after a holder that did not give the key back: something may be half done.
  bool recovery() const noexcept { return recovery_; }
  // Of the delegation, counted from before it was asked for; 0: it is known to be lost. A recall
  // can end it sooner, unless the scope has effects = external.
  Duration remaining() const;
  // Another process waits for the key: finish soon.
  bool recalled() const;

  // Database::transact at the key's home, with the delegation asserted. Refused (delegation_lost):
  // nothing was stored; unlock, lock again, and read again. Once it is known to be lost nothing is
  // sent. UnknownOutcome or ConnectionError gives the delegation up, so that the next section reads
  // the final outcome.
  void transact(const Work& work) const;
  auto transact(WorkWithResult auto&& work) const { return detail::transact(*this, work); }
  // The same for rows in a database that need not be the key's home (delegation_accept). Earlier
  // holders are shut out there by the first of these, so read inside it.
  void transact(const Database& database, const Work& work) const;
  auto transact(const Database& database, WorkWithResult auto&& work) const {
    return detail::transact(*this, work, database);
  }
  // Asserts it in the transaction of another Lock of the same home, for a change of several keys.
  void assert_in(Transaction& transaction) const;

  // Ends the section: at once, or with a transaction that is open under it. Harmless when repeated.
  // Afterwards the calls above are a ProgrammingError.
  void unlock() noexcept;

 private:
  friend class Locks;
  Lock(std::shared_ptr<LocksState> state, std::shared_ptr<Grant> grant) noexcept;
  void run(Pool* elsewhere, const Work& work) const;

  std::shared_ptr<LocksState> state_;
  std::shared_ptr<Grant> grant_;  // the section ends with its last copy
  bool recovery_;
};

// One holder, with a thread for each home that renews, and gives back what is recalled.
class Locks {
 public:
  // Sends nothing yet. ProgrammingError: an option is out of range, or Fencing::unfenced.
  explicit Locks(const Database& database, LockOptions options = {});
  // For a membership of several homes, in any order: each key is asked for at its own.
  explicit Locks(const std::vector<Database>& homes, LockOptions options = {});
  Locks(const Locks&) = delete;
  Locks& operator=(const Locks&) = delete;
  ~Locks();  // closes

  // Waits its turn among the threads of this process, then among processes, together for `wait`
  // (0 to 24 h). Another process that has the key is recalled, also where wait is 0. A home
  // that is silent takes Options::timeout on top.
  //   Contended        the home's last word was that somebody else has it, or "not now"
  //   UnknownOutcome   no home said who has it: answers were lost, or named another home
  //   ConnectionError  its home was not reached; no other takes that one's place
  //   Refused          the grant came too late, no membership is in force, the home went back in
  //                    time, this is closed
  // After an error nothing is held: a grant that lands late is given back.
  [[nodiscard]] Lock lock(const std::string& scope, const std::string& key,
                          Duration wait = Duration(10000)) const;

  // For a recall that reached this process another way: the key goes back as soon as it is
  // unlocked. Refused (delegation_lost) where this holder does not have it.
  void give_back(const std::string& scope, const std::string& key) const;

  // Admits nobody any more and gives back what is not locked. A Lock that is out stays good until
  // its time is over, and gives its key back when it is unlocked. When close() returns no thread of
  // the library runs for this handle; inside its own callback, a trace or a transaction it does not
  // wait for that.
  void close();

 private:
  std::shared_ptr<LocksState> state_;
};

}  // namespace client
}  // namespace fence

#endif
