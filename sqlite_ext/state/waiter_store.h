// Who waits for a record lock, in the order of arrival.
#ifndef FENCE_SQLITE_EXT_WAITER_STORE_H
#define FENCE_SQLITE_EXT_WAITER_STORE_H

#include "sqlite_ext/base/lock_watch.h"
#include "sqlite_ext/engine/delegation_seal.h"
#include "sqlite_ext/engine/statements.h"

namespace fence {

struct Connection;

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

// Puts a waiter at the end, and forgets a few that were killed.
bool join_queue(Connection* connection, const SealKey& seal_key, const LockName& name,
                const Waiter& waiter, Failure* failure) noexcept;
bool update_waiter(Connection* connection, const SealKey& seal_key, const LockName& name,
                   const Waiter& waiter, Failure* failure) noexcept;
bool leave_queue(Connection* connection, const SealKey& seal_key, const LockName& name,
                 const Waiter& waiter, Failure* failure) noexcept;

// Takes their places from all that wait in a scope, or with an empty one anywhere: who finds his
// gone before his time is over stops waiting.
bool end_waits(Connection* connection, const SealKey& seal_key, std::string_view scope,
               Failure* failure) noexcept;

// Takes one as Sql::waiters has its columns. Names are borrowed from the row.
bool take_waiter(sqlite3_stmt* row, const SealKey& seal_key, LockName* name,
                 Waiter* waiter) noexcept;

}  // namespace fence

#endif
