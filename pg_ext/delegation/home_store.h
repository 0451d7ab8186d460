// What this database is called as a home of record locks, and the membership it goes by:
// fence_internal.home.
#ifndef FENCE_PG_EXT_HOME_STORE_H
#define FENCE_PG_EXT_HOME_STORE_H

#include <cstdint>
#include <string_view>

#include "core/delegation/membership.h"
#include "pg_ext/state/life.h"

namespace fence {

struct Home {
  std::string_view name;
  Membership membership;
  int64_t ended_waits = 0;  // rises when all waits for delegations are to end
  // Why it cannot be gone by: another version stored it (ZF012), or nobody could have (ZF019).
  const Reason* fault = nullptr;
};

// What is committed now, or this transaction's own; from the memory of the session, which notices
// changes when it takes a lock on a table. Good until the next call.
const Home& current_home();

// Takes notice of changes first.
const Home& home_now();

// As it is; changes nothing.
Life find_life();

// For who changes it: waits for the commits under way, at most fence.commit_wait, and keeps
// everybody from committing until its own end.
void lock_home();
// After lock_home(). Tells the other sessions.
void write_home(const Home& home);

}  // namespace fence

#endif
