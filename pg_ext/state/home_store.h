// What this database is called as a home of record locks, and the membership it goes by:
// fence_internal.home.
#ifndef FENCE_PG_EXT_HOME_STORE_H
#define FENCE_PG_EXT_HOME_STORE_H

#include <cstdint>
#include <string_view>

#include "core/delegation/membership.h"
#include "core/lease/lease.h"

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

// For who changes it: waits for the commits under way, at most fence.commit_wait, and keeps
// everybody from committing until its own end.
void lock_home();
// After lock_home(). Tells the other sessions.
void write_home(const Home& home);

// The life of this home: as long as it goes on, nothing that was granted is forgotten. A crash, the
// crash of a session, a failover and every copy end it (delegations are not logged).

struct Life {
  int64_t incarnation = 0;  // 0: it has not begun, and no token counts
  int64_t began_ms = 0;     // at the latest; see clock.h
  bool clean = false;       // a key without a row was released by whoever had it, or never held
  int64_t forgotten = 0;    // no delegation that was deleted had a higher counter
};

// As it is; changes nothing.
Life find_life();

// Begins one where none goes on: then this transaction is flushed.
Life begin_life_if_new();

// Since when this home may have forgotten something, also where no grant has succeeded since.
int64_t note_life_began();

// The clock of leases on keys. Its run is this life, since a crash or failover may lose renewals.
LeaseClock begin_lease_clock();
// The same for readers: if nobody has noted the beginning yet, it is now.
LeaseClock find_lease_clock();

// Nobody else begins a life, or notes what is forgotten, to the end of the transaction. False:
// somebody does right now.
bool try_lock_life();
// Delegations up to that counter are deleted. unclean: one of them was not released. After
// try_lock_life().
void note_forgotten(int64_t counter, bool unclean);

}  // namespace fence

#endif
