// Is this the database that the state lives in, and which claims count here?
// core/state/lineage.h decides, by fence_internal.lineage and .install; each session remembers
// what stands there until it changes.
#ifndef FENCE_PG_EXT_LINEAGE_H
#define FENCE_PG_EXT_LINEAGE_H

#include <string_view>

#include "core/state/lineage.h"
#include "core/state/term.h"

namespace fence {

// What stands in the two tables now, good until the next call.
struct Whereabouts {
  Lineage lineage;
  DatabaseIdentity own{};
  uint32_t term = no_timeline;   // its term_number(); none on a standby
  int installs = 0;              // must be one
  bool subscribed = false;       // a subscription fills Fence's tables
  const Reason* away = nullptr;  // not at home: why nothing may be written
};
const Whereabouts& whereabouts();

// Gives the database a new identity. A subscriber that ran 0.1.0 has the publisher's beside its
// own.
void renew_install();

// Nothing is known of a key then; its namespace says which call it was.
Refusal away_refusal(std::string_view ns, const Reason& reason);

// ZF007 where nothing may be written. It fails its statement only.
void check_home_for_claim(std::string_view ns);
void check_home(std::string_view ns);

// Does a claim that was made in that generation and on that timeline count? Always on a
// standby, where nobody's claim is judged.
bool claim_counts(int64_t generation, uint32_t timeline);

// The term of this server, and what it does about commits that it may have missed (failover.cc).
// None of these is for a standby.

enum class TermAccess : unsigned char { read, begin, accept };

// The term in force. Except with `read` it is stored at once and outside the transaction, so nobody
// waits for the first caller's commit, and the WAL has it before anything that depends on it.
// The schema of 0.1.0 stores none: there began_us is 0, and only the timeline tells terms apart.
Term access_term(int64_t generation, TermAccess access);

// The term in force, stored if it is new.
const Term& begin_term();

// Whether commits may have been lost at any time since Fence was installed.
bool may_have_lost_commits();

// No epoch that an earlier term minted is above it. -1 where all of them are stored here.
int64_t lost_epoch_floor();

// For how long a lease of at most longest_ms that this server never received may still run, within
// fence.failover_wait. margin_ms is added to a wait that is not 0.
int64_t missed_lease_ms(int64_t longest_ms, int64_t margin_ms = 0);

}  // namespace fence

#endif
