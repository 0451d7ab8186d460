// fence_waiter_v1 says who waits for a record lock or a lease, in the order of arrival. A reader
// fails with ZF019 if a row was changed outside Fence.
#ifndef FENCE_SQLITE_EXT_WAITER_STORE_H
#define FENCE_SQLITE_EXT_WAITER_STORE_H

#include "sqlite_ext/base/function_ref.h"
#include "sqlite_ext/delegation/home_store.h"

namespace fence {

// Calls `visit` for all that wait for a record lock or a lease of this name, in their order, until
// it returns false or the call has failed.
void for_each_waiter(Call& call, const SealKey& seal_key, const LockName& name,
                     FunctionRef<bool(const Waiter&)> visit);

// Returns whether the place still counts. The write lock is known to have been free since
// free_from_ms (see LockWatch). Pass 0 for that if a mistake does no harm.
bool is_waiting(const Waiter& waiter, int64_t now_ms, int64_t free_from_ms);

// The queue for a record lock, as one caller sees it.
struct Queue {
  int64_t others = 0;  // So many others wait.
  int64_t ahead = 0;   // So many of them come before the caller.
  WriterHash first{};  // This is the first of the others.
  bool own_there = false;
  Waiter own;
};
// A caller that has no place passes 0 as own_seq.
Queue read_queue(Call& call, const SealKey& seal_key, const LockName& name, int64_t own_seq,
                 int64_t now_ms, int64_t free_from_ms);

// Puts a waiter at the end, and forgets a few whose process was killed.
void join_queue(Call& call, const SealKey& seal_key, const LockName& name, const Waiter& waiter,
                int64_t now_ms);
void update_waiter(Call& call, const SealKey& seal_key, const LockName& name, const Waiter& waiter);
void leave_queue(Call& call, const LockName& name, const Waiter& waiter);

// Removes all places in a scope, or everywhere if it is empty. A waiter that finds its place gone
// before its time is over stops waiting.
void end_waits(Call& call, const SealKey& seal_key, std::string_view scope);

// Removes the places in a scope or namespace that have expired.
void remove_expired_waiters(Call& call, const SealKey& seal_key, std::string_view scope);

// Takes a row of Sql::waiters, from which the name is borrowed. It is false for an impossible value
// or a broken seal.
bool take_waiter(const Row& row, const SealKey& seal_key, LockName& name, Waiter& waiter);

}  // namespace fence

#endif
