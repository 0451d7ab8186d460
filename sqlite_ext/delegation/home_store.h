// What this database is as a home of record locks: its name, the membership that it was told of,
// and its life.
#ifndef FENCE_SQLITE_EXT_HOME_STORE_H
#define FENCE_SQLITE_EXT_HOME_STORE_H

#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/delegation_seal.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

struct Connection;

struct Home {
  Control control;
  StoredHome stored;
  Life life;

  const Membership& membership() const noexcept { return stored.membership; }
  // Under what it grants now. Where no membership is in force that is epoch 0, which no token is
  // of.
  Reign reign() const noexcept {
    return {membership().active ? membership().epoch : 0, life.incarnation};
  }
  // The home of a key; empty: nobody is.
  std::string_view home_of(const LockName& name) const noexcept {
    return membership().active ? fence::home_of(membership().homes, name.scope, name.key)
                               : std::string_view();
  }
  bool arbitrates(const LockName& name) const noexcept { return home_of(name) == stored.name; }
};

// Reads all of it; its texts lie in the arena. ZF012 for a file of another format,
// ZF019 where a value cannot be. A call that acts asks check_generation as well.
bool read_home(Connection* connection, Arena* arena, Home* home, Failure* failure) noexcept;

// For a file that has neither yet.
bool insert_home(Connection* connection, const SealKey& seal_key, Failure* failure) noexcept;

bool store_membership(Connection* connection, const Home& home, Failure* failure) noexcept;
bool store_life(Connection* connection, const Home& home, Failure* failure) noexcept;

// Is it the life that goes on: this life of the machine, and this very file?
bool is_current_life(Connection* connection, const Life& life, bool* current,
                     Failure* failure) noexcept;

// Remembers on the connection what was committed, to know when the file falls behind it.
void note_life(Connection* connection, const Life& life) noexcept;

// What the next life would be.
bool take_next_life(Connection* connection, Life* life, Failure* failure) noexcept;

// A new life, which no token of an earlier one outlives; flushed by who calls it, or a power cut
// would bring the old one back. Who waits from before joins the queue again.
bool begin_life(Connection* connection, Home* home, Failure* failure) noexcept;

// A value of fence_home_v1 or fence_life_v1, by the columns of Sql::read_home.
bool take_home(sqlite3_stmt* row, int first, const SealKey& seal_key, StoredHome* home) noexcept;
bool take_life(sqlite3_stmt* row, int first, const SealKey& seal_key, Life* life) noexcept;

namespace reasons {
extern const Reason corrupt_delegations;
}  // namespace reasons

}  // namespace fence

#endif
