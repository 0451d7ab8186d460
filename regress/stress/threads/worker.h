// A thread with a connection of its own, and what the threads of a process share.
#ifndef FENCE_REGRESS_THREADS_WORKER_H
#define FENCE_REGRESS_THREADS_WORKER_H

#include <atomic>
#include <chrono>
#include <memory>
#include <mutex>
#include <random>
#include <string>
#include <vector>

#include "regress/stress/threads/journal.h"
#include "regress/stress/threads/own_log.h"
#include "regress/stress/threads/sql.h"

namespace fence::threads {

using Clock = std::chrono::steady_clock;

// Which connection another thread may interrupt. The mutex keeps it from being closed meanwhile.
struct Slot {
  std::mutex mutex;
  sqlite3* db = nullptr;
};

struct Process {
  explicit Process(const Options& of_run);

  // Over after Options::seconds, on a busy machine later: when enough was done for a run that
  // is worth something, but not after four times as long.
  bool over() const;
  bool has_done_enough() const;
  // Then nothing is tried again, either.
  bool late() const;

  const Options& options;
  Clock::time_point begin;
  std::atomic<int64_t> done{0};
  std::vector<Slot> slots;
  // Connections that one thread has opened and another one will use and close.
  std::mutex passed_mutex;
  std::vector<std::unique_ptr<Connection>> passed;
  int64_t raced = 0;  // see Options::race
};

struct Name {
  std::string ns;
  std::string key;
};

// What a thread believes to own of a key that all fight for.
struct Held {
  int64_t epoch = 0;
  std::string writer;
  int64_t next = 0;  // idx of its next entry
  int tries = 0;     // since it was first refused: it goes on for a while, as a zombie does
};

// A row of the protected table "item" that the thread has stored.
struct Item {
  int64_t id = 0;
  std::string text;
};

// A call in autocommit that was sent until there was an answer.
struct Sent {
  Answer answer;
  bool unknown = false;  // an earlier try was interrupted, and may have taken effect
};

// What to do after a statement inside a transaction.
enum class Step : unsigned char { commit, undo, again, doomed };
// How a transaction ended. undone: nothing of it is stored.
enum class End : unsigned char { committed, undone, doomed, unknown };

// The codes that a call may answer.
using Codes = std::vector<std::string>;

class Worker {
 public:
  Worker(Process* process, int thread);

  // Opens the connection, works until the time is over, closes it.
  void run();

  uint64_t below(uint64_t bound) { return random_() % bound; }
  bool one_in(uint64_t chances) { return below(chances) == 0; }
  std::string new_writer();
  // Never the same text twice in a run, without a tab.
  std::string new_payload();
  // Of the thread alone.
  std::string own_name(const std::string& kind) const { return kind + std::to_string(number_); }
  int number() const { return number_; }

  bool late() const { return process_->late(); }
  void back_off(int tries);

  Connection& db() { return *db_; }
  Journal& journal() { return journal_; }
  Process& process() { return *process_; }
  Held& held(const std::string& ns, const std::string& key) { return held_[{ns, key}]; }
  // A key that it believes to own, if there is one, in one of these namespaces.
  const Name* some_held(const std::vector<std::string>& namespaces);
  std::vector<Item>& items(const std::string& key) { return items_[key]; }
  OwnLog& own_log() { return own_log_; }
  // Never twice.
  int64_t next_number() { return ++numbers_; }
  // 1, 2, 3: about the same for all threads at any time.
  int64_t next_publication() { return ++publications_; }
  uint64_t next_change() { return changes_++; }
  uint64_t changes() const { return changes_; }
  void unexpected(const std::string& what, const Answer& answer);

  // Once; no rule about what may be answered.
  Answer attempt(const std::string& sql, const Values& values = {});
  // Again after SQLITE_BUSY; no transaction may be open.
  Answer call(const std::string& sql, const Values& values = {});
  // Again after an interruption as well: for calls that are safe to resend.
  Sent send(const std::string& sql, const Values& values = {});
  // For reading: no rows where it is interrupted.
  std::vector<Row> read(const std::string& sql, const Values& values = {});
  // What became of a call. The codes are those that it may be refused with.
  Fate fate_of(const Sent& sent, const Codes& allowed, const std::string& what);
  Step step_after(const Answer& answer, const Codes& allowed, const std::string& what);

  // body() -> Step, as often as SQLITE_BUSY or an interruption demands.
  template <typename Body>
  End transact(const std::string& begin, Body body) {
    for (int tries = 0; !late(); ++tries) {
      const Answer begun = attempt(begin);
      if (!begun.ok()) {
        step_after(begun, {}, begin);
        roll_back();
        back_off(tries);
        continue;
      }
      const Step step = body();
      if (step != Step::again) {
        return finish(begin == "SAVEPOINT outermost" ? "RELEASE outermost" : "COMMIT", step);
      }
      roll_back();
      back_off(tries);
    }
    roll_back();
    return End::undone;
  }
  void roll_back();

  // Opens one more connection, by the same rules as the thread's own.
  std::unique_ptr<Connection> open();
  // What the connection has counted is what its thread was told; then closes it.
  void close(std::unique_ptr<Connection> connection);
  void reopen();

 private:
  End finish(const std::string& commit, Step step);
  void check_counts(Connection* connection);
  void offer_for_interrupts(sqlite3* db);
  bool interruptible() const { return number_ % 4 == 0; }

  Process* process_;
  int thread_;
  int number_;  // over all processes
  std::mt19937_64 random_;
  int64_t numbers_ = 0;
  std::unique_ptr<Connection> db_;
  Journal journal_;
  std::map<std::pair<std::string, std::string>, Held> held_;
  Name chosen_;
  std::map<std::string, std::vector<Item>> items_;
  OwnLog own_log_;
  int64_t publications_ = 0;
  uint64_t changes_ = 0;
};

}  // namespace fence::threads

#endif
