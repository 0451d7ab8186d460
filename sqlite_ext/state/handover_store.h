// fence_handover_v1 has the latest handover of each key. The rows have no keyed checksum, because
// no write depends on them.
#ifndef FENCE_SQLITE_EXT_HANDOVER_STORE_H
#define FENCE_SQLITE_EXT_HANDOVER_STORE_H

#include "core/lease/handover.h"
#include "sqlite_ext/engine/call.h"

namespace fence {

// It is unknown if the key has no row.
Maybe<Handover> read_handover(Call& call, const LogName& name);

// Call these after the record has been stored.
void store_handover(Call& call, const LogName& name, const Handover& handover);
void drop_handover(Call& call, const LogName& name);

}  // namespace fence

#endif
