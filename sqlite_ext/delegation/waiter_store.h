// fence_waiter_v1: who waits for a record lock or a lease, in the order of arrival.
#ifndef FENCE_SQLITE_EXT_WAITER_STORE_H
#define FENCE_SQLITE_EXT_WAITER_STORE_H

#include "sqlite_ext/base/row.h"
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/statements.h"

namespace fence {

// The queue of a key, as the waiter with a number sees it; 0: who does not wait. free_from_ms:
// since when the lock is known to be free (see LockWatch); 0: no matter, where a mistake does no
// harm.
struct Queue {
  int64_t others = 0;  // that wait
  int64_t ahead = 0;   // of these, before oneself
  WriterHash first{};  // who comes first of the others
  bool own_there = false;
  Waiter own;
};
bool read_queue(Connection* connection, const SealKey& seal_key, const LockName& name,
                int64_t own_seq, int64_t now_ms, int64_t free_from_ms, Queue* queue,
                Failure* failure) noexcept;

// Whether the place counts; see Queue.
bool is_waiting(const Waiter& waiter, int64_t now_ms, int64_t free_from_ms) noexcept;

// Puts a waiter at the end, and forgets a few that were killed.
bool join_queue(Connection* connection, const SealKey& seal_key, const LockName& name,
                const Waiter& waiter, int64_t now_ms, Failure* failure) noexcept;
bool update_waiter(Connection* connection, const SealKey& seal_key, const LockName& name,
                   const Waiter& waiter, Failure* failure) noexcept;
bool leave_queue(Connection* connection, const SealKey& seal_key, const LockName& name,
                 const Waiter& waiter, Failure* failure) noexcept;

// Takes their places from all that wait in a scope, or with an empty one anywhere: who finds his
// gone before his time is over stops waiting.
bool end_waits(Connection* connection, const SealKey& seal_key, std::string_view scope,
               Failure* failure) noexcept;

// Removes the places in a scope or namespace that have expired.
bool remove_expired_waiters(Connection* connection, const SealKey& seal_key, std::string_view scope,
                            Failure* failure) noexcept;

// Takes one as Sql::waiters has its columns. Names are borrowed from the row.
bool take_waiter(sqlite3_stmt* row, const SealKey& seal_key, LockName* name,
                 Waiter* waiter) noexcept;

// Calls visit(waiter) for all that wait for a record lock or a lease of this name, in their order,
// until it returns false.
template <typename Visit>
bool for_each_waiter(Connection* connection, const SealKey& seal_key, const LockName& name,
                     Visit visit, Failure* failure) noexcept {
  Use use(connection, Sql::waiters);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(name.scope));
    bind_field(use.get(), 2, text_field(name.key));
  }
  for (bool goes_on = true; goes_on && use.step();) {
    Waiter waiter;
    LockName stored;
    if (!take_waiter(use.get(), seal_key, &stored, &waiter)) {
      failure->refuse(reasons::corrupt_delegations);
      return false;
    }
    goes_on = visit(waiter);
  }
  if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
  }
  return use.rc() == SQLITE_OK;
}

}  // namespace fence

#endif
