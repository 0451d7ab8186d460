// The rows about single record locks: delegations, scopes, accepted tokens.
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
// Only `released` may differ from the stored row. SQLite rewrites each index on a column that an
// UPDATE sets, so setting no other column saves a page.
bool store_released(Connection* connection, const SealKey& seal_key, const LockName& name,
                    const StoredDelegation& delegation, Failure* failure) noexcept;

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

}  // namespace fence

#endif
