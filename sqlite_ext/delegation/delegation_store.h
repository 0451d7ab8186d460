// The rows about single record locks: delegations, who waits for them, scopes, accepted tokens.
// What is read is compared with its seal; ZF019 where it was changed past Fence.
#ifndef FENCE_SQLITE_EXT_DELEGATION_STORE_H
#define FENCE_SQLITE_EXT_DELEGATION_STORE_H

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/clock.h"
#include "sqlite_ext/engine/delegation_seal.h"
#include "sqlite_ext/engine/statements.h"

namespace fence {

struct Connection;
struct Home;

// The newest delegation of a key; state.exists: there is one.
bool read_delegation(Connection* connection, const SealKey& seal_key, const LockName& name,
                     StoredDelegation* delegation, Failure* failure) noexcept;
// there: in the place of the one that is stored.
bool store_delegation(Connection* connection, const SealKey& seal_key, const LockName& name,
                      const StoredDelegation& delegation, bool there, Failure* failure) noexcept;

// Several of them, whose names lie in an arena.
struct NamedDelegation {
  NamedDelegation* next = nullptr;
  LockName name;
  StoredDelegation stored;
};
// What a holder has not released, in the order of the names.
bool read_delegations_of(Connection* connection, const SealKey& seal_key, const WriterHash& holder,
                         Arena* arena, NamedDelegation** first, Failure* failure) noexcept;
// What is outstanding since a time, of all holders, those of one holder side by side.
bool read_outstanding(Connection* connection, const Home& home, int64_t after_ms, Arena* arena,
                      NamedDelegation** first, Failure* failure) noexcept;

// Forgets a few that are over for the longest time, where many are stored. Says in home->life
// whether that loses something; the caller stores it.
bool forget_oldest(Connection* connection, Home* home, int64_t now_ms, Arena* arena,
                   Failure* failure) noexcept;

// How many are not over: of one holder, or with nullptr of all.
bool count_live(Connection* connection, const Home& home, const WriterHash* holder, int64_t now_ms,
                int64_t* count, Failure* failure) noexcept;
// Are they fewer than most? Seldom counts. Only under the write lock, in a transaction of Fence's.
bool has_room(Connection* connection, const Home& home, const WriterHash* holder, int64_t now_ms,
              int64_t most, bool* room, Failure* failure) noexcept;

bool read_scope(Connection* connection, const SealKey& seal_key, std::string_view scope,
                StoredScope* stored, bool* found, Failure* failure) noexcept;
bool store_scope(Connection* connection, const SealKey& seal_key, std::string_view scope,
                 const StoredScope& stored, bool there, Failure* failure) noexcept;

// floor->exists: there is one.
bool read_token_floor(Connection* connection, const SealKey& seal_key, const LockName& name,
                      TokenFloor* floor, Failure* failure) noexcept;
bool store_token_floor(Connection* connection, const SealKey& seal_key, const LockName& name,
                       const TokenFloor& floor, bool there, Failure* failure) noexcept;

// Take a row as Sql::read_delegation and the like have its columns. False where a value cannot be,
// or the seal is broken. Names are borrowed from the row.
bool take_delegation(sqlite3_stmt* row, const SealKey& seal_key, LockName* name,
                     StoredDelegation* delegation) noexcept;
bool take_scope(sqlite3_stmt* row, const SealKey& seal_key, std::string_view scope,
                StoredScope* stored) noexcept;
bool take_token_floor(sqlite3_stmt* row, const SealKey& seal_key, const LockName& name,
                      TokenFloor* floor) noexcept;

// Who waits for a record lock, in the order of arrival.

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
                Awaited awaited, int64_t own_seq, int64_t now_ms, int64_t free_from_ms,
                Queue* queue, Failure* failure) noexcept;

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
