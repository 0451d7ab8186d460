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
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/lease/takeover.h"
#include "sqlite_ext/txn/side_connection.h"
#include "sqlite_ext/txn/write_scope.h"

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

// A lock is refused outside a transaction, so its hints must not advise that.
constexpr const char* could_not_wait = "%k is not free, and the call could not wait because %f";
const Reason cannot_wait = {
    Code::contended, could_not_wait,
    "call it outside a transaction, in a SELECT without FROM, after other SELECTs have finished"};
const Reason overtaken = {Code::contended, could_not_wait,
                          "run ROLLBACK and retry, or call it outside a transaction"};
const Reason lock_comes_late = {
    Code::contended, could_not_wait,
    "run ROLLBACK, and call it first after a plain BEGIN, in a SELECT without FROM, after other "
    "SELECTs have finished"};
const Reason lock_cannot_wait = {Code::contended, could_not_wait,
                                 "run ROLLBACK, and retry the transaction later"};

enum class Function : unsigned char { acquire, try_acquire, lock, try_lock };

class Acquire {
 public:
  Acquire(Connection* caller, Function function) noexcept
      : caller_(caller), waiting_(caller), function_(function), key_(call_.name) {}

  bool read(int count, sqlite3_value** values, Failure* failure) noexcept;
  bool run(Failure* failure) noexcept;

  const LogName& name() const noexcept { return call_.name; }
  void put_result(bool tried, JsonText* json) const noexcept {
    put_acquired(tried, key_.log.record.epoch, writer_.text, key_.log.last_idx(), lease_ms_, json);
  }

 private:
  bool has_turn() const noexcept {
    return key_.has_turn() ||
           (passes_waiters_ && key_.remaining_ms == 0 && key_.campaigns_ahead == 0);
  }

  Connection* writing() noexcept;
  bool look(Connection* connection, Failure* failure) noexcept;
  bool check_turn(Failure* failure) const noexcept;
  bool keeps_key() noexcept;
  MintedWriter new_writer(int64_t epoch) noexcept;
  bool take_locked(WriteProgress* progress, Failure* failure) noexcept;
  bool take(Failure* failure) noexcept;
  bool take_after_side(Failure* failure) noexcept;
  bool look_in_recorded_run(Failure* failure) noexcept;
  bool attempt(Failure* failure) noexcept;
  int64_t refresh_ms() const noexcept;
  bool write_place(Failure* failure) noexcept;
  bool keep_place(Failure* failure) noexcept;
  bool pause(CommitWatch* watch, Failure* failure) noexcept;
  int64_t retry_ms() noexcept;
  bool wait_and_take(Failure* failure) noexcept;
  void leave() noexcept;
  void explain_early_refusal(bool has_snapshot, Failure* failure) const noexcept;

  Connection* caller_;
  Connection* waiting_;  // the caller's, or a side connection
  Function function_;
  bool is_lock_ = function_ == Function::lock || function_ == Function::try_lock;
  bool pragmas_copied_ = false;
  OwnerCall call_;
  int64_t lease_ms_ = default_key_lease_ms;
  int64_t wait_ms_ = function_ == Function::lock ? default_lock_wait_ms : 0;
  MintedWriter writer_{};

  int64_t until_ms_ = 0;
  bool last_attempt_ = true;
  bool can_wait_ = true;
  bool passes_waiters_ = false;
  int64_t seq_ = 0;  // its place in the queue; 0: none

  Pace pace_;
  Takeover key_;  // what look() found
};

// (namespace, key[, lease_ms[, wait_ms]])
bool Acquire::read(int count, sqlite3_value** values, Failure* failure) noexcept {
  return read_log_name(caller_, values, &call_.name, failure) &&
         (count < 3 ||
          (is_lock_ ? read_number(values[2], reasons::bad_lock_lease_ms, &lease_ms_, failure) &&
                          passes(judge_lock_lease_ms(lease_ms_), failure)
                    : read_lease_ms(values[2], &lease_ms_, failure))) &&
         (count < 4 || (read_number(values[3], reasons::bad_lease_wait_ms, &wait_ms_, failure) &&
                        passes(judge_lease_wait_ms(wait_ms_), failure)));
}

// waiting_, ready to write. A call that only reads there saves the cost.
Connection* Acquire::writing() noexcept {
  if (waiting_ != caller_ && !pragmas_copied_) {
    copy_pragmas(caller_, waiting_);
    pragmas_copied_ = true;
  }
  return waiting_;
}

bool Acquire::look(Connection* connection, Failure* failure) noexcept {
  // A caller that waits no longer cannot watch whether a silent waiter is alive, and ignores it.
  const int64_t free_from_ms =
      last_attempt_ ? caller_->lock_watch.taken_until_ms() : caller_->lock_watch.free_from_ms();
  return key_.read(connection,
                   {seq_, nobody.writer, can_wait_ ? 0 : turn_valid_ms + 1, free_from_ms}, failure);
}

bool Acquire::check_turn(Failure* failure) const noexcept {
  if (!has_turn()) {
    failure->refuse(lease_refusal(key_.log.ownership(), key_.remaining_ms, key_.label.view()));
  }
  return has_turn();
}

// For a lock or try of a key that the transaction has claimed, after look(). A transaction that has
// deposed the key's owner, or has deleted or released the key, has a claim too, but is no owner.
bool Acquire::keeps_key() noexcept {
  const Record record = key_.log.ownership();
  const Maybe<MintedWriter> held =
      held_lock_writer(caller_->transaction.lock_secret, name().ns, name().key, record);
  writer_ = held.value;
  return record.state == RecordState::live && !key_.released_here &&
         (held.known || function_ == Function::try_lock);
}

MintedWriter Acquire::new_writer(int64_t epoch) noexcept {
  LockSecret random;
  sqlite3_randomness(sizeof random.bytes, random.bytes);
  if (!is_lock_) {
    return mint_writer(random.bytes);
  }
  Maybe<LockSecret>& secret = caller_->transaction.lock_secret;
  secret = secret.known ? secret.value : random;
  return lock_writer(secret.value, name().ns, name().key, epoch);
}

bool Acquire::take_locked(WriteProgress* progress, Failure* failure) noexcept {
  int64_t epoch = 0;
  if (!key_.next_epoch(&epoch, failure)) {
    return false;
  }
  writer_ = new_writer(epoch);
  return key_.take(caller_, {epoch, writer_.hash}, is_lock_ ? 0 : lease_ms_, {}, progress, failure);
}

bool Acquire::take(Failure* failure) noexcept {
  const auto judge = [&](Failure* refused) {
    return look(caller_, refused) && check_turn(refused);
  };
  const auto write = [&](WriteProgress* progress, Failure* refused) {
    caller_->lock_watch.have(boot_ms());
    return judge(refused) && take_locked(progress, refused);
  };
  caller_->lock_watch.ask(boot_ms());
  return run_durably(caller_, judge, write, failure, OnRefusal::go_on);
}

// The caller's transaction keeps the lock if it finds the key taken after all, and then cannot wait
// on. So the call first stores a place that keeps other waiters back. That place can expire during
// a slow commit or a wait for the lock, so the call checks its turn again, and then takes the lock
// at once or starts over.
bool Acquire::take_after_side(Failure* failure) noexcept {
  // With a rollback journal, no other connection can commit while this statement is open.
  Use reader(waiting_, Sql::data_version);
  const auto open_reader = [&](int64_t* version) {
    if (!reader.step()) {
      failure->pass_on(waiting_->db, reader.rc());
      return false;
    }
    *version = sqlite3_column_int64(reader.get(), 0);
    return true;
  };
  int64_t before = 0;
  int64_t now = 0;
  if (!open_reader(&before)) {
    return false;
  }
  sqlite3_reset(reader.get());
  if (!keep_place(failure)) {
    return false;
  }
  const NoBusyTimeout at_once(caller_);
  if (!open_reader(&now) || (now != before && !look(waiting_, failure)) || !check_turn(failure)) {
    return false;
  }
  if (at_once.may_still_wait()) {
    sqlite3_reset(reader.get());  // or it could wait for a writer whose commit waits for the reader
  }
  const auto write = [&](WriteProgress* progress, Failure* refused) {
    sqlite3_reset(reader.get());
    at_once.end();
    // Its turn has come, even if a waiter that it has passed counts again by now.
    return look(caller_, refused) && (key_.remaining_ms == 0 || check_turn(refused)) &&
           take_locked(progress, refused);
  };
  return run_durably(
      caller_, [](Failure*) { return true; }, write, failure, OnRefusal::go_on);
}

// A new run is committed by itself, so that leases from before it expire even if this call fails.
bool Acquire::look_in_recorded_run(Failure* failure) noexcept {
  const auto record = [&](WriteProgress*, Failure* refused) {
    return look(waiting_, refused) && key_.state.begin_run(waiting_, refused);
  };
  return look(waiting_, failure) &&
         (key_.state.run_recorded() || run_alone(writing(), record, failure));
}

bool Acquire::attempt(Failure* failure) noexcept {
  const bool beside = waiting_ != caller_;
  if (!look_in_recorded_run(failure)) {
    const bool side_is_useless =
        beside && failure->code() == Code::none && (last_attempt_ || !failure->is_busy());
    if (!side_is_useless) {
      return false;
    }
    *failure = Failure();
    last_attempt_ = true;
    can_wait_ = false;
    return take(failure);
  }
  return check_turn(failure) &&
         (beside && !last_attempt_ ? take_after_side(failure) : take(failure));
}

// When its place must be written next.
int64_t Acquire::refresh_ms() const noexcept {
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

bool Acquire::write_place(Failure* failure) noexcept {
  const int64_t now_ms = key_.state.now_ms();
  // Another waiter's sign of life can make this one needless.
  if (!has_turn() && now_ms < refresh_ms() && key_.own.is_quiet()) {
    return true;
  }
  Waiter* own = &key_.own;
  own->until_ms =
      has_turn() ? now_ms + turn_valid_ms : std::min(until_ms_, now_ms + place_lasts_ms);
  own->seen_ms = key_.ahead >= quiet_from && now_ms < key_.stalled_ms() ? own->until_ms : now_ms;
  return key_.write_place(waiting_, failure);
}

// Joins the queue, or shows that this waiter is alive.
bool Acquire::keep_place(Failure* failure) noexcept {
  const auto write = [&](WriteProgress*, Failure* refused) {
    caller_->lock_watch.have(boot_ms());
    return look(waiting_, refused) && write_place(refused);
  };
  caller_->lock_watch.ask(boot_ms());
  if (!run_quickly(writing(), write, failure)) {
    return false;
  }
  seq_ = key_.own.seq;
  return true;
}

bool Acquire::pause(CommitWatch* watch, Failure* failure) noexcept {
  if (boot_ms() >= refresh_ms() && !keep_place(failure)) {
    return false;
  }
  const int64_t interval_ms = pace_.interval_ms(key_.ahead);
  int64_t due_ms = has_turn() ? 0 : std::min(until_ms_, refresh_ms());
  due_ms = std::min(due_ms, key_.remaining_ms > 0 ? key_.state.now_ms() + key_.remaining_ms
                                                  : boot_ms() + std::max(reread_ms, interval_ms));
  return watch->wait(due_ms, interval_ms, failure);
}

// How long it sleeps after it has found the file locked. A caller without a place backs off,
// because any number of others may be trying to join the line too.
int64_t Acquire::retry_ms() noexcept {
  const int64_t waited_ms = boot_ms() - (until_ms_ - wait_ms_);
  return seq_ != 0 ? pace_.interval_ms(key_.ahead)
                   : std::clamp(waited_ms / 2, head_poll_ms, longest_retry_ms);
}

bool Acquire::wait_and_take(Failure* failure) noexcept {
  for (CommitWatch watch(waiting_, caller_);;) {
    const int64_t late_ms = boot_ms() - until_ms_;
    last_attempt_ = late_ms >= 0;
    if (attempt(failure)) {
      return true;
    }
    const bool contended = failure->code() == Code::contended;
    const bool ends_soon = contended && key_.remaining_ms == 0 && late_ms <= turn_valid_ms;
    if ((last_attempt_ && !ends_soon) || !can_wait_ ||
        sqlite3_txn_state(caller_->db, "main") != SQLITE_TXN_NONE) {
      return false;
    }
    if (contended && !last_attempt_) {
      *failure = Failure();
      pause(&watch, failure);
    }
    if (failure->is_busy() || last_attempt_) {
      *failure = Failure();
      watch.sleep(until_ms_, retry_ms(), failure);
    }
    if (failure->failed() || !check_interrupt(caller_, failure)) {
      return false;
    }
  }
}

// If this fails, later waiters pass the place as that of a killed process.
void Acquire::leave() noexcept {
  const auto write = [&](WriteProgress*, Failure* refused) {
    return look(waiting_, refused) && key_.leave_line(waiting_, refused);
  };
  Failure unused;
  run_quickly(writing(), write, &unused);
}

void Acquire::explain_early_refusal(bool has_snapshot, Failure* failure) const noexcept {
  Refusal refusal = failure->refusal();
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
  failure->refuse(refusal);
}

bool Acquire::run(Failure* failure) noexcept {
  sqlite3* db = caller_->db;
  if (is_lock_ && !in_transaction(db) && layer(Layer::lock_inside)) {
    failure->refuse(reasons::lock_outside);
    return false;
  }
  if (is_lock_ && caller_->transaction.claims.find(name().ns, name().key) != nullptr) {
    if (!look(caller_, failure)) {
      return false;
    }
    if (keeps_key()) {
      return true;
    }
  }
  until_ms_ = boot_ms() + wait_ms_;
  const bool has_snapshot = sqlite3_txn_state(db, "main") != SQLITE_TXN_NONE;
  // Waiters need this transaction's write lock, so they must not keep it from a second key.
  passes_waiters_ =
      function_ == Function::lock && sqlite3_txn_state(db, "main") == SQLITE_TXN_WRITE;
  const bool needs_side = in_transaction(db) || sqlite3_txn_state(db, nullptr) != SQLITE_TXN_NONE;
  // A waiter's table locks in a shared cache would fail its neighbours' writes at once.
  if (needs_side || (wait_ms_ > 0 && shares_cache(db))) {
    Connection* side = side_connection(caller_);
    can_wait_ = side != nullptr || !needs_side;
    waiting_ = side != nullptr ? side : caller_;
  }
  const bool taken = can_wait_            ? wait_and_take(failure)
                     : in_transaction(db) ? take(failure)
                                          : attempt(failure);
  if (taken) {
    return true;
  }
  if (failure->code() == Code::contended && (has_snapshot ? wait_ms_ > 0 : boot_ms() < until_ms_)) {
    explain_early_refusal(has_snapshot, failure);
  }
  if (seq_ != 0) {
    leave();
  }
  return false;
}

void acquire(sqlite3_context* context, int count, sqlite3_value** values,
             Function function) noexcept {
  const bool tried = function == Function::try_acquire;
  Connection* connection = connection_of(context);
  Acquire call(connection, function);
  Failure failure;
  const CallScope scope(connection, &failure);
  const bool owned = scope.entered() && call.read(count, values, &failure) && call.run(&failure);
  if (function == Function::try_lock && (owned || failure.code() == Code::contended)) {
    sqlite3_result_int(context, owned ? 1 : 0);
    return;
  }
  JsonResult json(context);
  if (owned) {
    call.put_result(tried, &json);
  } else {
    failure.name_key(call.name().ns, call.name().key);
    if (!tried || failure.code() != Code::contended) {
      failure.raise(context);
      return;
    }
    put_not_owned(failure.refusal(), &json);
  }
  json.finish();
}

}  // namespace

void fence_acquire(sqlite3_context* context, int count, sqlite3_value** values) {
  acquire(context, count, values, Function::acquire);
}

void try_fence_acquire(sqlite3_context* context, int count, sqlite3_value** values) {
  acquire(context, count, values, Function::try_acquire);
}

void fence_lock(sqlite3_context* context, int count, sqlite3_value** values) {
  acquire(context, count, values, Function::lock);
}

void try_fence_lock(sqlite3_context* context, int count, sqlite3_value** values) {
  acquire(context, count, values, Function::try_lock);
}

}  // namespace fence
