// A database that receives Fence's tables by logical replication. It applies the publisher's rows
// and refuses calls until fence_adopt(); after that it refuses the publisher's rows.
#ifndef FENCE_PG_EXT_SUBSCRIPTION_H
#define FENCE_PG_EXT_SUBSCRIPTION_H

#include "pg_ext/base/server.h"

extern "C" {
#include "commands/trigger.h"
}

namespace fence {

// Whether a subscription fills the table.
bool is_subscribed(Oid table);

// Whether this process is a replication worker in a subscriber that is not adopted yet. The answer
// holds until the transaction ends.
bool is_mirroring();

// For the guard trigger in a replication worker: clears the way for the publisher's change, or
// returns false if it is to be skipped. ZF005 unless is_mirroring(), ZF012 in binary mode.
bool admit_replicated(const TriggerData* trigger);

// ZF012 if a subscription has yet to copy a table, or brings only some of Fence's.
void check_subscription_complete();

}  // namespace fence

#endif
