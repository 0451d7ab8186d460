// The life of this home: as long as it goes on, nothing that was granted is forgotten. A crash, the
// crash of a session, a failover and every copy end it (delegations are not logged).
#ifndef FENCE_PG_EXT_LIFE_H
#define FENCE_PG_EXT_LIFE_H

#include <cstdint>

namespace fence {

struct Life {
  int64_t incarnation = 0;  // 0: it has not begun, and no token counts
  int64_t began_ms = 0;     // at the latest; see clock.h
  bool clean = false;       // a key without a row was released by whoever had it, or never held
  int64_t forgotten = 0;    // no delegation that was deleted had a higher counter
};

// As it is; changes nothing. Delegations go by find_life(), which also considers the membership.
Life find_stored_life();

// Begins one where none goes on: then this transaction is flushed.
Life begin_life_if_new();

// Ends all delegations and restarts the lease clock, as a crash does.
void end_incarnation();

// Since when this home may have forgotten something, also where no grant has succeeded since.
int64_t note_life_began();

// Nobody else begins a life, or notes what is forgotten, to the end of the transaction. False:
// somebody does right now.
bool try_lock_life();
// Delegations up to that counter are deleted. unclean: one of them was not released. After
// try_lock_life().
void note_forgotten(int64_t counter, bool unclean);

}  // namespace fence

#endif
