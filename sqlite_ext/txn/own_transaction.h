// Calls that are a transaction of their own, flushed to disk when they return: what
// they change must not come back after a power cut.
#ifndef FENCE_SQLITE_EXT_OWN_TRANSACTION_H
#define FENCE_SQLITE_EXT_OWN_TRANSACTION_H

#include "sqlite_ext/engine/durability.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

// As run_write, but refused (ZF012) while a transaction is open.
template <typename Judge, typename Write>
bool run_alone(Connection* connection, Judge judge, Write write, Failure* failure) noexcept {
  if (!check_alone(connection, failure)) {
    return false;
  }
  const DurableCommit durable(connection, failure);
  return durable.ready() && run_write(connection, judge, write, failure);
}

// For what is decided under the lock alone.
template <typename Write>
bool run_alone(Connection* connection, Write write, Failure* failure) noexcept {
  return run_alone(
      connection, [](Failure*) { return true; }, write, failure);
}

// The same for calls about record locks whose effect may end with the machine: in WAL mode no flush
// is waited for.
template <typename Write>
bool run_quickly(Connection* connection, Write write, Failure* failure) noexcept {
  const QuickCommit quick(connection);
  return run_write(
      connection, [](Failure*) { return true; }, write, failure);
}

}  // namespace fence

#endif
