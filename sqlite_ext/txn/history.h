// What a change of ownership adds to the key's history. Each function is called under the write
// lock, before the record changes.
#ifndef FENCE_SQLITE_EXT_HISTORY_H
#define FENCE_SQLITE_EXT_HISTORY_H

#include "core/lease/history.h"
#include "sqlite_ext/state/log_store.h"

namespace fence {

// For a release or depose of a key that has an owner.
bool record_end(Connection* connection, const LogName& name, const LogState& log, Ending ending,
                Failure* failure) noexcept;

// For an acquire, campaign or claim.
bool record_takeover(Connection* connection, const OwnerCall& call, std::string_view label,
                     const LogState& log, Failure* failure) noexcept;

// For fence_reset.
bool record_reset(Connection* connection, const LogName& name, const LogState& log,
                  Failure* failure) noexcept;

}  // namespace fence

#endif
