// What a change of ownership adds to the key's history. Each function is called under the write
// lock, before the record changes.
#ifndef FENCE_SQLITE_EXT_HISTORY_H
#define FENCE_SQLITE_EXT_HISTORY_H

#include "core/lease/history.h"
#include "sqlite_ext/state/log_store.h"

namespace fence {

// For a release or depose of a key that has an owner.
void record_end(Call& call, const LogName& name, const LogState& log, Ending ending);

// For an acquire, campaign or claim.
void record_takeover(Call& call, const OwnerCall& caller, std::string_view label,
                     const LogState& log);

// For fence_reset.
void record_reset(Call& call, const LogName& name, const LogState& log);

}  // namespace fence

#endif
