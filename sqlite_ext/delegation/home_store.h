// What this database is as a home of record locks: its name, the membership that it was told of,
// and its life. A life, or incarnation, ends with a reboot, and in a copy or restore of the file.
#ifndef FENCE_SQLITE_EXT_HOME_STORE_H
#define FENCE_SQLITE_EXT_HOME_STORE_H

#include "core/base/layer.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/state/control_store.h"

namespace fence {

struct Home {
  Control control;
  StoredHome stored;
  Life life;

  const Membership& membership() const { return stored.membership; }
  // It grants under this now. Without an active membership the epoch is 0, which no token has.
  Reign reign() const { return {membership().active ? membership().epoch : 0, life.incarnation}; }
  // It is empty if the key has no home.
  std::string_view home_of(const LockName& name) const {
    return membership().active ? fence::home_of(membership().homes, name.scope, name.key)
                               : std::string_view();
  }
  bool arbitrates(const LockName& name) const { return home_of(name) == stored.name; }
};

// It fails with ZF012 for a file of another format, and with ZF019 for impossible values. The
// texts lie in the call's memory, or in an arena that a caller who reads repeatedly can clear.
Home read_home(Call& call, Arena& texts);
inline Home read_home(Call& call) { return read_home(call, call.memory()); }

// A call that acts also checks that the file is no older than its connection knows.
inline void check_generation(Call& call, const Home& home) {
  check_generation(call, home.control.generation);
}

// Gives a file its first rows of the home and the life.
void insert_home(Call& call, const SealKey& seal_key);

void store_membership(Call& call, const Home& home);
void store_life(Call& call, const Home& home);

// Returns whether the life goes on, which it does in the same boot and the very same file. It fails
// with ZF012 if either cannot be found out.
bool is_current_life(Call& call, const Life& life);

// Remembers on the connection what was committed, to notice a file that falls behind it. It does
// nothing after a failure.
void note_life(Call& call, const Life& life);

// Turns the life into the next one, without storing it.
void take_next_life(Call& call, Life& life);

// Stores a new life, in which no earlier token counts and earlier waiters must join again. The
// caller must flush it, or a power cut would bring the old one back.
void begin_life(Call& call, Home& home);

// These take the columns of fence_home_v1 or fence_life_v1, in the order of Sql::read_home. They
// are false for an impossible value or a broken seal. Texts are borrowed from the row.
bool take_home(const Row& row, int first, const SealKey& seal_key, StoredHome& home);
bool take_life(const Row& row, int first, const SealKey& seal_key, Life& life);

// The other stores of this folder share the following.

// Returns a copy of a row's text that outlives the row. It is empty after a failure.
std::string_view copy_text(Call& call, std::string_view text, Arena& memory);

inline bool is_sound(const LockName& name) {
  return check_name(name.scope) == NameFault::none && check_key(name.key) == NameFault::none;
}

// A row gets this in place of its seal before it is deleted. The DELETE triggers accept no other,
// so that a plain DELETE is refused even if fence_guard_v1 has been replaced.
inline Field empty_seal() { return blob({}); }

namespace reasons {
extern const Reason corrupt_delegations;
}  // namespace reasons

}  // namespace fence

#endif
