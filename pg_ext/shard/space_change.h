// The steps that every change of a space of shards has in common: the locks in their order, what
// stands there brought up to date, and what has changed stored.
#ifndef FENCE_PG_EXT_SPACE_CHANGE_H
#define FENCE_PG_EXT_SPACE_CHANGE_H

#include <string_view>

#include "pg_ext/shard/space_store.h"

namespace fence {

// Which role may do what with a space of shards: what it may do with the namespaces that are
// bound to it.

// May the current role see who owns what in it? Who may read all namespaces may, or one of them
// that is bound to it.
bool may_see_space(std::string_view space);

// 42501 where it may not.
void check_may_see_space(std::string_view space);

// For who registers, renews and so on: 25006 in a read-only transaction or on a standby, 42501
// where the role may write neither to all namespaces nor to one that is bound to it.
void check_may_use_space(std::string_view space);

// What comes after the ZF010 of a call that changes something in a space: 42501, 25006, ZF012 in an
// open transaction or where there is no such space, ZF007. From here on the transaction is this
// call's.
void begin_space_call(std::string_view space);

// The lease of an executor: its renewals come one after another, and nobody else ends it
// meanwhile. After the lock of the space where both are taken.
void lock_lease(std::string_view space, const WriterHash& executor);

// Exclusive on the space. One that waits ends whoever holds it up and has itself waited for its
// client for fence.evict_after.
void lock_space(std::string_view space);
// At once or not at all: for who holds a lease already.
bool try_lock_space(std::string_view space);

// Waits for renewals under way of those whose leases have lapsed, and for the one at the address
// (empty: for none) unless it is by that executor, which will be replaced. Ends those that wait
// for their clients.
void wait_for_leases(std::string_view space, std::string_view address, const WriterHash& executor);

// Is there something that only a change of the space puts in order: has the machine been started
// anew, or do its epochs not count here any more?
bool is_out_of_date(const SpaceRow& row);

// Under the lock of the space: as it is committed now, with the clock of this run of the machine
// and with epochs that count. Executors that are busy renewing say so. *now_ms: of the clock then.
LoadedSpace load_locked_space(std::string_view space, int64_t* now_ms);

// Stores it, flushed where a shard has changed, whatever synchronous_commit says.
void finish_space(int64_t now_ms, LoadedSpace* loaded);

}  // namespace fence

#endif
