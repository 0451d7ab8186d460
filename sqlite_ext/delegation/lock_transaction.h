// The transactions of calls about record locks. Their effect may end with the machine, so in WAL
// mode they are not flushed, but for what a later life of the home must know.
#ifndef FENCE_SQLITE_EXT_LOCK_TRANSACTION_H
#define FENCE_SQLITE_EXT_LOCK_TRANSACTION_H

#include "sqlite_ext/delegation/lock_state.h"
#include "sqlite_ext/txn/own_transaction.h"

namespace fence {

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
