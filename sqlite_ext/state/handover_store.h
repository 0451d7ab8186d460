// fence_handover_v1: the latest handover of each key. The rows have no keyed checksum, because no
// write depends on them.
#ifndef FENCE_SQLITE_EXT_HANDOVER_STORE_H
#define FENCE_SQLITE_EXT_HANDOVER_STORE_H

#include "core/lease/handover.h"
#include "sqlite_ext/engine/arguments.h"

namespace fence {

// *handover is unknown if the key has no row.
bool read_handover(Connection* connection, const LogName& name, Maybe<Handover>* handover,
                   Failure* failure) noexcept;

// After the record has been stored.
bool store_handover(Connection* connection, const LogName& name, const Handover& handover,
                    Failure* failure) noexcept;
bool drop_handover(Connection* connection, const LogName& name, Failure* failure) noexcept;

}  // namespace fence

#endif
