// What a call about one record lock works with: its arguments, the home, the key's newest
// delegation, and the time.
#ifndef FENCE_SQLITE_EXT_LOCK_STATE_H
#define FENCE_SQLITE_EXT_LOCK_STATE_H

#include "sqlite_ext/delegation/delegation_store.h"
#include "sqlite_ext/engine/sql_call.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

// Who calls about which lock. A grant has no token yet.
struct LockCall {
  LockName name;
  Holding by;
};

// Returns the holder of a stored delegation, with its newest token.
inline LockCall holder_of(const NamedDelegation& one) {
  return {one.name, {one.stored.state.holder, one.stored.state.token()}};
}

// Reads the holder and the token that follow (scope, key). A text that is no token is not refused
// here, because it simply holds nothing.
Holding read_holding(SqlCall& call);
int64_t read_delegation_ms(SqlCall& call, int argument);
int64_t read_membership_epoch(SqlCall& call, int argument);

// Fails with ZF012 if a transaction is open. A caller that froze in it would block the key for
// ever.
inline void check_no_transaction(Call& call) { check_alone(call, reasons::grant_in_transaction); }

struct LockState {
  Home home;
  bool life_goes_on = false;  // Otherwise the home must begin a new life before it grants.
  StoredScope scope = {};
  StoredDelegation delegation = {};
  Moment moment = {};

  const SealKey& seal_key() const { return home.control.seal_key; }
};

// Returns the home, its settings and the time. The texts lie where read_home puts them.
LockState read_home_now(Call& call, Arena& texts);
inline LockState read_home_now(Call& call) { return read_home_now(call, call.memory()); }
// Adds what is stored of the key and its scope.
void read_lock(Call& call, const LockName& name, LockState& state);

// Fails with ZF012 unless this build hashes and locks as the membership says.
void check_versions(Call& call, const Home& home);

// Fails with ZF012, ZF014, ZF015 or ZF018 unless this home may arbitrate the key for the requester.
void check_home(Call& call, const Home& home, const LockName& name, const Requester& requester);
// The same for a caller that has a delegation already, and need not name its node.
void check_home(Call& call, const Home& home, const LockName& name);

// Takes a verdict of core/. A refusal names the holders and tokens of both sides.
void check_holder(Call& call, const Reason* verdict, const LockCall& caller,
                  const Delegation& stored);
// The same for a key whose home is another database.
void check_holder(Call& call, const Reason* verdict, const LockCall& caller,
                  const TokenFloor& floor);

// Returns the next number that this home gives out, and the caller then stores its life. It fails
// with ZF019 if the counter was set back.
int64_t next_counter(Call& call, LockState& state);

// Whether the lease is the longest so far of those that a new life must wait out. Writes about
// record locks are usually not flushed, because they end with the machine, but this one must be.
inline bool is_longest(const StoredScope& scope, int64_t lease_ms) {
  return scope.effects == Effects::external && lease_ms > scope.longest_ms;
}
void store_longest(Call& call, std::string_view scope, int64_t lease_ms, LockState& state);

// Sets the result to {"token":…,"remaining_ms":…,"recovery":…,"home":…}.
void answer_grant(SqlCall& call, const LockState& state, const GrantReceipt& answer);

}  // namespace fence

#endif
