// fence_acquire and fence_lock, and the functions that try them. A lock stores no lease, because
// its transaction keeps the file's write lock.
//
// A waiter holds no lock and no snapshot. It has a row in the queue, reads the key again after
// commits of other connections, and takes it under the write lock once its turn has come. In a
// deferred transaction that has not used main yet, all but that last step run on a side connection.
// A caller that already has a snapshot or the lock cannot wait: it would never see a release.
#include <algorithm>

#include "sqlite_ext/base/json_text.h"
#include "sqlite_ext/delegation/commit_watch.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/lease/could_not_wait.h"
#include "sqlite_ext/lease/takeover.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/side_connection.h"

namespace fence {

namespace {

// A waiter with this many ahead of it is quiet. Signs of life from all of a long line would keep
// the write lock from the waiter whose turn it is.
constexpr int64_t quiet_from = 8;
// How long a place is valid once its turn has come, while the caller's transaction takes the lock.
// That transaction deletes the row, so a ROLLBACK brings it back. Such a row gets nobody refused: a
// caller waits for it to expire, whatever its wait_ms, and one that cannot wait ignores it.
constexpr int64_t turn_valid_ms = 100;
// While the key is free, the place of an earlier waiter can expire without a commit.
constexpr int64_t reread_ms = 20;
// The longest sleep between two attempts to join the line while the file is locked.
constexpr int64_t longest_retry_ms = 200;

enum class Function : unsigned char { acquire, try_acquire, lock, try_lock };

// A method's call is one on the caller's connection, unless it is named `waiter`. That one is on
// the connection that waits.
class Acquire {
 public:
  // Reads the arguments (namespace, key[, lease_ms[, wait_ms]]).
  Acquire(SqlCall& call, Function function)
      : caller_(call.connection()),
        waiting_(caller_),
        function_(function),
        key_(call.record_name()) {
    if (!is_lock_) {
      lease_ms_ = read_lease_ms(call, 2);
    } else if (call.is_given(2)) {
      lease_ms_ = call.number(2, reasons::bad_lock_lease_ms);
      call.check(judge_lock_lease_ms(lease_ms_));
    }
    if (call.is_given(3)) {
      wait_ms_ = call.number(3, reasons::bad_lease_wait_ms);
      call.check(judge_lease_wait_ms(wait_ms_));
    }
  }

  // Takes the key, or fails with ZF016 if it is not free in time.
  void run(Call& call) {
    call.require(!is_lock_ || in_transaction(call.db()) || !layer(Layer::lock_inside),
                 reasons::lock_outside);
    const bool has_claim =
        is_lock_ && call.ok() && call.transaction().claims.find(name().ns, name().key) != nullptr;
    if (has_claim) {
      look(call);
    }
    if (!call.ok() || (has_claim && keeps_key())) {
      return;
    }
    until_ms_ = boot_ms() + wait_ms_;
    const int main_state = sqlite3_txn_state(call.db(), "main");
    const bool has_snapshot = main_state != SQLITE_TXN_NONE;
    // Waiters need this transaction's write lock, so they must not keep it from a second key.
    passes_waiters_ = function_ == Function::lock && main_state == SQLITE_TXN_WRITE;
    choose_waiting_connection(call);
    if (can_wait_) {
      wait_and_take(call);
    } else if (in_transaction(call.db())) {
      take(call);
    } else {
      try_once(call);
    }
    if (call.failure().code() == Code::contended &&
        (has_snapshot ? wait_ms_ > 0 : boot_ms() < until_ms_)) {
      explain_early_refusal(call, has_snapshot);
    }
    if (!call.ok() && seq_ != 0) {
      Attempt clean_up(call, Attempt::DespiteFailure());
      as_waiter(clean_up, [&](Call& waiter) { leave(waiter); });
    }
  }

  void put_result(bool tried, JsonText* json) const {
    put_acquired(tried, key_.log.record.epoch, writer_.text, key_.log.last_idx(), lease_ms_, json);
  }

  const LogName& name() const { return key_.name(); }

 private:
  bool has_side() const { return waiting_ != caller_; }
  bool has_turn() const {
    return key_.has_turn() ||
           (passes_waiters_ && key_.remaining_ms == 0 && key_.campaigns_ahead == 0);
  }

  void choose_waiting_connection(Call& call) {
    sqlite3* db = call.db();
    const bool needs_side = in_transaction(db) || sqlite3_txn_state(db, nullptr) != SQLITE_TXN_NONE;
    // A waiter's table locks in a shared cache would fail its neighbours' writes at once.
    if (needs_side || (wait_ms_ > 0 && shares_cache(db))) {
      Connection* side = side_connection(call);
      can_wait_ = side != nullptr || !needs_side;
      waiting_ = side != nullptr ? side : caller_;
    }
  }

  void wait_and_take(Call& call) {
    for (CommitWatch watch(waiting_); call.ok(); check_interrupt(call)) {
      const int64_t late_ms = boot_ms() - until_ms_;
      last_attempt_ = late_ms >= 0;
      Attempt tried(call);
      try_once(tried);
      const bool contended = tried.failure().code() == Code::contended;
      const bool ends_soon = contended && key_.remaining_ms == 0 && late_ms <= turn_valid_ms;
      const bool waiting_helps = last_attempt_ ? ends_soon : contended || tried.failure().is_busy();
      if (!waiting_helps || !can_wait_ || sqlite3_txn_state(call.db(), "main") != SQLITE_TXN_NONE) {
        return call.adopt(tried);
      }
      if (contended && !last_attempt_) {
        Attempt paused(call);
        pause(paused, watch);
        if (!paused.failure().is_busy()) {
          call.adopt(paused);
          continue;
        }
      }
      back_off(call);
    }
  }

  void try_once(Call& call) {
    Attempt waiter(call, waiting_);
    look_in_recorded_run(waiter);
    const Failure& failure = waiter.failure();
    const bool side_is_useless = has_side() && failure.failed() && failure.code() == Code::none &&
                                 (last_attempt_ || !failure.is_busy());
    if (side_is_useless) {
      last_attempt_ = true;
      can_wait_ = false;
      return take(call);
    }
    call.adopt(waiter);
    check_turn(call);
    if (!call.ok()) {
      return;
    }
    if (has_side() && !last_attempt_) {
      take_after_side(call);
    } else {
      take(call);
    }
  }

  // A new run is committed by itself, so that leases from before it expire even if this call fails.
  void look_in_recorded_run(Call& waiter) {
    look(waiter);
    if (waiter.ok() && !key_.state.run_recorded()) {
      prepare_to_write(waiter);
      run_alone(waiter, [&] {
        look(waiter);
        key_.state.begin_run(waiter);
      });
    }
  }

  void look(Call& either) {
    // A caller that waits no longer cannot watch whether a silent waiter is alive, and ignores it.
    const int64_t free_from_ms =
        last_attempt_ ? caller_->lock_watch.taken_until_ms() : caller_->lock_watch.free_from_ms();
    key_.read(either, {seq_, nobody.writer, can_wait_ ? 0 : turn_valid_ms + 1, free_from_ms});
  }

  void check_turn(Call& call) const {
    if (!has_turn()) {
      call.refuse(lease_refusal(key_.log.ownership(), key_.remaining_ms, key_.label.view()));
    }
  }

  // For a lock or try of a key that the transaction has claimed, after look(). A transaction that
  // has deposed the key's owner, or has deleted or released the key, has a claim too, but is no
  // owner.
  bool keeps_key() {
    const Record record = key_.log.ownership();
    const Maybe<MintedWriter> held =
        held_lock_writer(caller_->transaction.lock_secret, name().ns, name().key, record);
    writer_ = held.value;
    return record.state == RecordState::live && !key_.released_here &&
           (held.known || function_ == Function::try_lock);
  }

  void take(Call& call) {
    const auto judge = [&](Call& asked) {
      look(asked);
      check_turn(asked);
    };
    const auto write = [&] {
      caller_->lock_watch.have(boot_ms());
      judge(call);
      take_locked(call);
    };
    caller_->lock_watch.ask(boot_ms());
    run_durably(call, judge, write, OnRefusal::go_on);
  }

  // The caller's transaction keeps the lock if it finds the key taken after all, and then cannot
  // wait on. So the call first stores a place that keeps other waiters back. That place can expire
  // during a slow commit or a wait for the lock, so the call checks its turn again, and then takes
  // the lock at once or starts over.
  void take_after_side(Call& call) {
    // With a rollback journal, no other connection can commit while this statement is open.
    Use reader(waiting_, Sql::data_version);
    const auto close_reader = [&] { sqlite3_reset(reader.get()); };
    const auto open_reader = [&](Call& waiter) {
      if (!reader.step()) {
        waiter.pass_on(reader.rc());
      }
      return waiter.ok() ? Row(reader.get()).integer(0) : 0;
    };
    int64_t version = 0;
    as_waiter(call, [&](Call& waiter) {
      version = open_reader(waiter);
      close_reader();
      keep_place(waiter);
    });
    const NoBusyTimeout at_once(call);
    as_waiter(call, [&](Call& waiter) {
      if (open_reader(waiter) != version && waiter.ok()) {
        look(waiter);
      }
    });
    check_turn(call);
    if (at_once.may_still_wait()) {
      close_reader();  // Otherwise it could wait for a writer whose commit waits for the reader.
    }
    const auto write = [&] {
      close_reader();
      at_once.end();
      look(call);
      // Its turn has come, even if a waiter that it has passed counts again by now.
      if (key_.remaining_ms != 0) {
        check_turn(call);
      }
      take_locked(call);
    };
    run_durably(
        call, [](Call&) {}, write, OnRefusal::go_on);
  }

  void take_locked(Call& call) {
    const int64_t epoch = key_.next_epoch(call);
    if (call.ok()) {
      writer_ = new_writer(epoch);
      key_.take(call, {epoch, writer_.hash}, is_lock_ ? 0 : lease_ms_, {});
    }
  }

  MintedWriter new_writer(int64_t epoch) {
    LockSecret random;
    sqlite3_randomness(sizeof random.bytes, random.bytes);
    if (!is_lock_) {
      return mint_writer(random.bytes);
    }
    Maybe<LockSecret>& secret = caller_->transaction.lock_secret;
    secret = secret.known ? secret.value : random;
    return lock_writer(secret.value, name().ns, name().key, epoch);
  }

  // Keeps its place, and sleeps until the key may have changed.
  void pause(Call& call, CommitWatch& watch) {
    if (boot_ms() >= refresh_ms()) {
      as_waiter(call, [&](Call& waiter) { keep_place(waiter); });
    }
    if (!call.ok()) {
      return;
    }
    const int64_t interval_ms = pace_.interval_ms(key_.ahead);
    const int64_t due_ms = has_turn() ? 0 : std::min(until_ms_, refresh_ms());
    const int64_t expiry_ms = key_.remaining_ms > 0 ? key_.state.now_ms() + key_.remaining_ms
                                                    : boot_ms() + std::max(reread_ms, interval_ms);
    watch.wait(call, std::min(due_ms, expiry_ms), interval_ms);
  }

  // Sleeps after it has found the file locked. A caller without a place sleeps ever longer, because
  // any number of others may be trying to join the line too.
  void back_off(Call& call) {
    const int64_t waited_ms = boot_ms() - (until_ms_ - wait_ms_);
    const int64_t interval_ms = seq_ != 0
                                    ? pace_.interval_ms(key_.ahead)
                                    : std::clamp(waited_ms / 2, head_poll_ms, longest_retry_ms);
    sleep_interval(call, until_ms_, interval_ms);
  }

  // Joins the queue, or shows that this waiter is alive.
  void keep_place(Call& waiter) {
    if (!waiter.ok()) {
      return;
    }
    caller_->lock_watch.ask(boot_ms());
    prepare_to_write(waiter);
    run_quickly(waiter, [&] {
      caller_->lock_watch.have(boot_ms());
      look(waiter);
      write_place(waiter);
    });
    seq_ = waiter.ok() ? key_.own.seq : seq_;
  }

  void write_place(Call& waiter) {
    const int64_t now_ms = key_.state.now_ms();
    Waiter& own = key_.own;
    // Another waiter's sign of life can make this one needless.
    if (!has_turn() && now_ms < refresh_ms() && own.is_quiet()) {
      return;
    }
    own.until_ms =
        has_turn() ? now_ms + turn_valid_ms : std::min(until_ms_, now_ms + place_lasts_ms);
    own.seen_ms = key_.ahead >= quiet_from && now_ms < key_.stalled_ms() ? own.until_ms : now_ms;
    key_.write_place(waiter);
  }

  // Returns when its place must be written next.
  int64_t refresh_ms() const {
    const Waiter& own = key_.own;
    if (!key_.has_place()) {
      return 0;
    }
    if (!own.is_quiet()) {
      return std::min(own.seen_ms + place_ms / 2, own.until_ms);
    }
    return std::min(key_.stalled_ms(),
                    own.until_ms < until_ms_ ? own.until_ms - place_lasts_ms / 2 : until_ms_);
  }

  // If this fails, later waiters pass the place as that of a killed process.
  void leave(Call& waiter) {
    Takeover key(name());  // The call's refusal still borrows the label in key_.
    prepare_to_write(waiter);
    run_quickly(waiter, [&] {
      key.read(waiter, {.seq = seq_});
      key.leave_line(waiter);
    });
  }

  // Adds to the call's refusal why it comes before wait_ms has passed.
  void explain_early_refusal(Call& call, bool has_snapshot) const {
    Refusal refusal = call.failure().refusal();
    if (has_snapshot) {
      refusal.reason = is_lock_ ? &lock_comes_late : &cannot_wait;
      refusal.fault = "its statement or transaction has already used the file";
    } else if (can_wait_) {
      refusal.reason = is_lock_ ? &lock_cannot_wait : &overtaken;
      refusal.fault =
          "another connection took the key just before this transaction got the write lock";
    } else {
      refusal.reason = is_lock_ ? &lock_cannot_wait : &cannot_wait;
      refusal.fault = "Fence cannot use a second connection to this database";
    }
    Attempt explained(call, Attempt::DespiteFailure());
    explained.refuse(refusal);
    call.replace_failure(explained);
  }

  // Runs a part of the call on the connection that waits, unless the call has failed.
  void as_waiter(Call& call, FunctionRef<void(Call&)> work) {
    if (call.ok()) {
      Attempt waiter(call, waiting_);
      work(waiter);
      call.adopt(waiter);
    }
  }

  // A call that only reads on the side connection saves this cost.
  void prepare_to_write(Call& waiter) {
    if (has_side() && !std::exchange(pragmas_copied_, true)) {
      Attempt call(waiter, caller_);
      copy_pragmas(call, waiting_);
    }
  }

  Connection* caller_;
  Connection* waiting_;  // It is the caller's, or a side connection.
  Function function_;
  Takeover key_;  // This is what look() has found.
  bool is_lock_ = function_ == Function::lock || function_ == Function::try_lock;
  bool pragmas_copied_ = false;
  int64_t lease_ms_ = default_key_lease_ms;
  int64_t wait_ms_ = function_ == Function::lock ? default_lock_wait_ms : 0;
  MintedWriter writer_{};

  int64_t until_ms_ = 0;
  bool last_attempt_ = true;
  bool can_wait_ = true;
  bool passes_waiters_ = false;
  int64_t seq_ = 0;  // This is its place in the queue, or 0.
  Pace pace_;
};

// A function that only tries answers ZF016 with its result, instead of raising it.
void acquire(SqlCall& call, Function function) {
  Acquire acquisition(call, function);
  Attempt attempt(call);
  // The usual refusal of try_fence_lock is never shown, so it need not spell the key.
  const About about(attempt, function == Function::try_lock ? LogName() : acquisition.name());
  acquisition.run(attempt);
  const bool is_try = function == Function::try_acquire || function == Function::try_lock;
  if (!attempt.ok() && (!is_try || attempt.failure().code() != Code::contended)) {
    attempt.rename_refusal(acquisition.name());
    return call.adopt(attempt);
  }
  if (function == Function::try_lock) {
    return call.result(attempt.ok());
  }
  JsonResult json(call.context());
  if (attempt.ok()) {
    acquisition.put_result(is_try, &json);
  } else {
    put_not_owned(attempt.failure().refusal(), &json);
  }
  json.finish();
}

}  // namespace

FENCE_FUNCTION(fence_acquire) { acquire(call, Function::acquire); }
FENCE_FUNCTION(try_fence_acquire) { acquire(call, Function::try_acquire); }
FENCE_FUNCTION(fence_lock) { acquire(call, Function::lock); }
FENCE_FUNCTION(try_fence_lock) { acquire(call, Function::try_lock); }

}  // namespace fence
