// Is this the database that the state lives in, and which claims count here?
// core/state/lineage.h decides, by fence_internal.lineage and .install; each session remembers
// what stands there until it changes.
#ifndef FENCE_PG_EXT_LINEAGE_H
#define FENCE_PG_EXT_LINEAGE_H

#include <string_view>

#include "core/state/lineage.h"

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

// Gives the database a new identity. It removes every row, because 0.1.0 stored a publisher's
// identity beside the subscriber's.
void renew_install();

// Nothing is known of a key then; its namespace says which call it was.
Refusal away_refusal(std::string_view ns, const Reason& reason);

// ZF007 where nothing may be written. It fails its statement only.
void check_home_for_claim(std::string_view ns);
void check_home(std::string_view ns);

// Does a claim that was made in that generation and on that timeline count? Always on a
// standby, where nobody's claim is judged.
bool claim_counts(int64_t generation, uint32_t timeline);

}  // namespace fence

#endif
