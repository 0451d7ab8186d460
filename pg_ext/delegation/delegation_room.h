// How many delegations there may be, and what becomes of those that are over.
#ifndef FENCE_PG_EXT_DELEGATION_ROOM_H
#define FENCE_PG_EXT_DELEGATION_ROOM_H

#include "core/delegation/delegation.h"
#include "pg_ext/state/delegation_store.h"

namespace fence {

// ZF011 where this database, or the holder, has as many delegations as it may. counter: of the
// token that is to be given. Grants under way are not counted.
void check_room(const RecordName& name, const WriterHash& holder, int64_t counter,
                const Moment& moment);

// Before a key is locked for the first time: deletes some of those that nobody has held for long,
// at most as many as stand on one page.
void sweep_page(const Moment& moment);

}  // namespace fence

#endif
