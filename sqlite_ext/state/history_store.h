// fence_history_v1: the ended ownerships of each key. The rows have no keyed checksum, because no
// write depends on them, and a damaged one fails no call.
#ifndef FENCE_SQLITE_EXT_HISTORY_STORE_H
#define FENCE_SQLITE_EXT_HISTORY_STORE_H

#include "core/lease/history.h"
#include "sqlite_ext/engine/arguments.h"

namespace fence {

struct Successor {
  Maybe<int64_t> epoch;
  std::string_view label;
};

// These three come before the record changes.

// Adds a row, and trims the key's history.
bool add_history(Connection* connection, const LogName& name, const EndedOwnership& ended,
                 const Successor& next, Failure* failure) noexcept;
// Keeps a release for the key's next owner.
bool keep_release(Connection* connection, const LogName& name, const EndedOwnership& ended,
                  Failure* failure) noexcept;
// Adds the kept release as a row if it left the record as it is, and otherwise discards it.
bool add_kept_release(Connection* connection, const LogName& name, const Record& record,
                      const Successor& next, Failure* failure) noexcept;

// After the record has been removed.
bool drop_history(Connection* connection, const LogName& name, Failure* failure) noexcept;

}  // namespace fence

#endif
