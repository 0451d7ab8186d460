// The rows about single record locks: delegations, scopes and accepted tokens. A reader fails with
// ZF019 if a row was changed outside Fence. A writer is told whether it `replaces` a stored row.
#ifndef FENCE_SQLITE_EXT_DELEGATION_STORE_H
#define FENCE_SQLITE_EXT_DELEGATION_STORE_H

#include <optional>

#include "sqlite_ext/delegation/home_store.h"

namespace fence {

// Returns the key's newest delegation. Its state says whether one exists.
StoredDelegation read_delegation(Call& call, const SealKey& seal_key, const LockName& name);
void store_delegation(Call& call, const SealKey& seal_key, const LockName& name,
                      const StoredDelegation& delegation, bool replaces);
// Only `released` may differ from the stored row. SQLite rewrites each index on a column that an
// UPDATE sets, so setting no other column saves a page.
void store_released(Call& call, const SealKey& seal_key, const LockName& name,
                    const StoredDelegation& delegation);

// An element of a list in the call's memory. A list is null if it is empty, and after a failure.
struct NamedDelegation {
  NamedDelegation* next = nullptr;
  LockName name;
  StoredDelegation stored;
};
// Returns what the holder has not released, in the order of the names.
NamedDelegation* read_delegations_of(Call& call, const SealKey& seal_key, const WriterHash& holder);
// Returns what is not released and ends after that time, in the order of the holders.
NamedDelegation* read_outstanding(Call& call, const Home& home, int64_t after_ms);

// Deletes a few that ended long ago, if many are stored. If one of them was never released, the
// home's life is no longer clean, which the caller must store.
void forget_oldest(Call& call, Home& home, int64_t now_ms);

// Returns how many have not ended: those of the holder, or all if it is null.
int64_t count_live(Call& call, const Home& home, const WriterHash* holder, int64_t now_ms);
// Returns whether those are fewer than `most`, and seldom has to count them. Call it only under the
// write lock, in a transaction of Fence's own.
bool has_room(Call& call, const Home& home, const WriterHash* holder, int64_t now_ms, int64_t most);

// A scope has no row until its effects are set.
std::optional<StoredScope> read_scope(Call& call, const SealKey& seal_key, std::string_view name);
void store_scope(Call& call, const SealKey& seal_key, std::string_view name,
                 const StoredScope& scope, bool replaces);

// The floor says whether it exists.
TokenFloor read_token_floor(Call& call, const SealKey& seal_key, const LockName& name);
void store_token_floor(Call& call, const SealKey& seal_key, const LockName& name,
                       const TokenFloor& floor, bool replaces);

// These take a row of Sql::read_delegation, read_scope or read_token_floor. They are false for an
// impossible value or a broken seal. A name that they take is borrowed from the row.
bool take_delegation(const Row& row, const SealKey& seal_key, LockName& name,
                     StoredDelegation& delegation);
bool take_scope(const Row& row, const SealKey& seal_key, std::string_view name, StoredScope& scope);
bool take_token_floor(const Row& row, const SealKey& seal_key, const LockName& name,
                      TokenFloor& floor);

}  // namespace fence

#endif
