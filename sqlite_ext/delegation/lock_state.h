// What a call about one record lock works with: the home as it is, the newest delegation of the
// key, and what time it is.
#ifndef FENCE_SQLITE_EXT_LOCK_STATE_H
#define FENCE_SQLITE_EXT_LOCK_STATE_H

#include "sqlite_ext/delegation/delegation_store.h"
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

// Who calls: by a token where he has one.
struct LockCall {
  LockName name;
  Holding by;
};

// (scope, key, holder[, token]), the first arguments of most calls.
bool read_lock_name(Connection* connection, sqlite3_value** values, LockName* name,
                    Failure* failure) noexcept;
bool read_holder(sqlite3_value* value, WriterHash* holder, Failure* failure) noexcept;
// Text that is no token at all is not refused here: nobody holds anything by it.
void read_token(sqlite3_value* value, Holding* by) noexcept;
bool read_lease(sqlite3_value* value, int64_t* lease_ms, Failure* failure) noexcept;

struct LockState {
  Home home;
  bool life_goes_on = false;  // else the home has to begin a new one before it grants
  StoredScope scope;
  StoredDelegation delegation;
  Moment moment;

  const SealKey& seal_key() const noexcept { return home.control.seal_key; }
};

// The home alone, with its settings. Its texts lie in the arena, which must outlive the failure.
bool read_home_now(Connection* connection, Arena* arena, LockState* state,
                   Failure* failure) noexcept;
// And what is stored of the key.
bool read_lock(Connection* connection, const LockName& name, LockState* state,
               Failure* failure) noexcept;

// Does this build hash and lock as the membership says? ZF012.
bool check_versions(const Home& home, Failure* failure) noexcept;

// May this home arbitrate the key for the requester? ZF012, ZF014, ZF015, ZF018.
bool check_home(const LockState& state, const LockName& name, const Requester& requester,
                Failure* failure) noexcept;
// The same for who has a delegation already, and need not say where he is.
bool check_home(const LockState& state, const LockName& name, Failure* failure) noexcept;

// Refuses with what is known of both sides. Always false.
bool refuse_lock(const Reason& reason, const LockState& state, const LockCall& call,
                 Failure* failure) noexcept;

// The same for a key whose home is another database.
bool refuse_floor(const Reason& reason, const TokenFloor& floor, const LockCall& call,
                  Failure* failure) noexcept;

// Adds the names to a refusal that was made without them.
void name_lock(const LockName& name, Failure* failure) noexcept;

// The next number that this home gives out; the caller stores its life. ZF019 where it was set
// back.
bool next_counter(LockState* state, int64_t* counter, Failure* failure) noexcept;

// Stores the delegation with what was counted.
bool store_lock(Connection* connection, const LockName& name, const LockState& state, bool there,
                Failure* failure) noexcept;

// {"token":…,"remaining_ms":…,"recovery":…,"home":…}
void answer_grant(sqlite3_context* context, const LockState& state,
                  const GrantReceipt& answer) noexcept;

// The transactions of calls about record locks. Their effect may end with the machine, so in WAL
// mode they are not flushed, but for what a later life of the home must know.

// ZF012 where a transaction is open: frozen in there, the caller would hold up the key for ever.
inline bool check_no_transaction(Connection* connection, Failure* failure) noexcept {
  return check_alone(connection, failure, reasons::grant_in_transaction);
}

// Is a longer lease to be given in the scope than any before it, which a new life waits out?
inline bool is_longest(const StoredScope& scope, int64_t lease_ms) noexcept {
  return scope.effects == Effects::external && lease_ms > scope.longest_ms;
}

// Runs write(Failure*) quickly; where that finds needs_flush(), once more and flushed. write is
// told by *flushed which it is.
template <typename Write>
bool run_lease(Connection* connection, bool* flushed, const bool* needs_flush, Write write,
               Failure* failure) noexcept {
  const auto run = [&](WriteProgress*, Failure* refused) { return write(refused); };
  *flushed = false;
  if (run_quickly(connection, run, failure)) {
    return true;
  }
  if (!*needs_flush || failure->failed()) {
    return false;
  }
  *flushed = true;
  return run_alone(connection, run, failure);
}

}  // namespace fence

#endif
