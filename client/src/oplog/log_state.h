// What stands behind a Log: the buffer, the latch, and the commit that may be in doubt.
#ifndef FENCE_CLIENT_LOG_STATE_H
#define FENCE_CLIENT_LOG_STATE_H

#include <atomic>
#include <functional>
#include <memory>
#include <mutex>

#include "client/src/oplog/channel.h"
#include "fence/log.h"

namespace fence {
inline namespace client {

class LogState : public ProcessLocal {
 public:
  LogState(std::shared_ptr<Pool> in_pool, std::string in_ns, std::string of_key, int64_t at_epoch,
           std::string as_writer);
  ~LogState();

  const std::shared_ptr<Pool> pool;
  const std::string ns;
  const std::string key;
  const int64_t epoch;
  const std::string writer;  // the pool's, or that of one ownership
  const uint64_t number;     // of this handle among all of the process: its receipts carry it

  // As the calls of Log; idx stand for receipts.
  static std::shared_ptr<LogState> open(const std::shared_ptr<Pool>& pool, const std::string& ns,
                                        const std::string& key, int64_t epoch);
  int64_t add(std::string payload);
  int64_t commit();
  struct Committed {
    int64_t idx;
    int64_t answer;  // of the batch's last change, if that is a call and its answer has come
  };
  Committed commit(Batch batch);
  void add(const Transaction& transaction, Batch batch);
  void delete_key();
  // Without max, one page of a replay.
  std::vector<Entry> read(int64_t from_idx, std::optional<size_t> max);
  void transact(const Work& work);
  void check();
  // One attempt for all. Returns the last idx of those that it has committed; the others are left
  // to their own commit().
  static std::map<const LogState*, int64_t> commit_together(std::vector<LogState*> logs);

  // Instead of open(), for a key that a session has taken. Call it before sharing the handle.
  // evicted: taking it has ended the frozen transactions of earlier owners.
  void set_acquired(int64_t last_idx, bool evicted, std::shared_ptr<Channel> channel);
  // Otherwise a transact() whose work hangs keeps its locks until it is evicted.
  void end_transaction_at_latch() noexcept { breaks_at_latch_ = true; }
  // From then on it is latched for this reason, whichever thread looks first. False if the time
  // that was set before has come: that is final.
  bool set_lapse(Instant time, const char* reason);

  // function(namespace, key, epoch, writer, more…)
  Statement call(const char* function, Values more = {}) const;
  // Reads, and asks who owns the key behind that in the same round trip.
  Result read_as_owner(const Statement& reading);

  int64_t committed() const noexcept { return committed_; }
  bool is_transacting() const noexcept { return transacting_; }
  // For max_stall. An assertion and a commit note it, too.
  void note_progress() noexcept { last_progress_ = now(); }
  Instant last_progress() const noexcept { return last_progress_; }
  std::optional<Latch> latch();
  void require_open();
  // The first reason stays.
  void set_latch(const Error& reason);
  // Told once, by the thread that latches it; at once where it is latched.
  void on_latch(std::function<void(const Error&)> listener);

  // For who waits for the latch or for something else, which the latch's mutex then guards: wait
  // returns when the condition holds, the log is latched or the time has come.
  void wait(Instant end, const std::function<bool()>& holds);
  void change(const std::function<void()>& what);

 private:
  using Turn = std::unique_lock<std::mutex>;

  // At its end, withdraws what was staged since its beginning, unless that is in doubt.
  class Withdrawal {
   public:
    explicit Withdrawal(LogState* log) : log_(log), kept_(log->buffer_.size()) {}
    Withdrawal(const Withdrawal&) = delete;
    ~Withdrawal();

   private:
    LogState* log_;
    size_t kept_;
  };

  Turn take_turn();
  bool is_fenced() const noexcept { return pool->fencing == Fencing::required; }
  bool ends_handle(const Error& error) const;
  Statement ask_last_idx() const;
  std::vector<Statement> as_owner(Statement reading) const;
  // In autocommit, once; by the channel if there is one.
  std::vector<Result> run_all(const std::vector<Statement>& statements, Effect effect);
  Result run(const Statement& statement, Effect effect);
  void insist(const std::function<void()>& step);
  void end_frozen_transactions();

  // All others need the turn.
  void claim();
  void require_trimmed();

  // log_commit.cc
  void make_room();
  int64_t last_buffered() const;
  void buffer(std::string payload);
  void stage(Batch batch);
  bool can_guard_changes() const { return !buffer_.empty() && pool->has_append_new; }
  void flush();
  void flush_earlier();
  [[noreturn]] void give_up(const Error& why);
  bool is_stored();
  bool has_entries(const std::vector<Entry>& entries);
  bool ends_at(int64_t idx);
  Statement append_call(const char* function, const std::vector<Entry>& entries) const;
  std::vector<Statement> pending() const;
  std::vector<Result> send_pending(bool is_resend);
  void send();
  void take_first_answer(const std::vector<Result>& results);
  void settle();

  // log_transaction.cc
  void evict_once();
  void borrow(const Terms& terms, const std::function<void(const Terms&)>& use);
  void run_transaction(const Work& work, std::span<const Statement> with_begin = {});
  void send_in(OwnTransaction* transaction);
  void recover(const Error& error);

  std::shared_ptr<Channel> channel_;
  Breaker breaker_;
  std::atomic<bool> breaks_at_latch_ = false;
  std::atomic<Instant> last_progress_ = Instant();

  // Held across statements; guards the rest of this block. Taken before mutex_.
  std::mutex turn_;
  bool claimed_ = false;
  bool evicted_ = false;  // no frozen transaction is left that could hold rows
  std::vector<Entry> buffer_;
  size_t buffered_bytes_ = 0;
  std::vector<Statement> changes_;  // They commit with the buffer.
  int64_t trims_through_ = -1;      // the highest idx that the changes trim
  int64_t last_answer_ = 0;
  bool joins_transaction_ = false;  // The buffer and the changes commit with the open transaction.
  bool has_whole_batches_ = true;

  // Written with the turn, read by anybody.
  std::atomic<int64_t> committed_ = -1;
  std::atomic<bool> in_doubt_ = false;  // buffer_ was sent and is not answered; it stays as it is
  std::atomic<bool> transacting_ = false;
  std::atomic<const Transaction*> transaction_ = nullptr;

  // Never held across a statement or a callback.
  std::mutex mutex_;
  std::condition_variable changed_;
  std::optional<Latch> latch_;
  Instant lapse_ = Instant::max();
  const char* lapse_reason_ = "";
  std::function<void(const Error&)> on_latch_;
};

}  // namespace client
}  // namespace fence

#endif
