// fence_history_v1 has the ended ownerships of each key. The rows have no keyed checksum, because
// no write depends on them, and a damaged one fails no call.
#ifndef FENCE_SQLITE_EXT_HISTORY_STORE_H
#define FENCE_SQLITE_EXT_HISTORY_STORE_H

#include "core/lease/history.h"
#include "sqlite_ext/engine/call.h"

namespace fence {

struct Successor {
  Maybe<int64_t> epoch;
  std::string_view label;
};

// Call these three before the record changes.

// Adds a row, and trims the key's history.
void add_history(Call& call, const LogName& name, const EndedOwnership& ended,
                 const Successor& next);
// Keeps a release for the key's next owner.
void keep_release(Call& call, const LogName& name, const EndedOwnership& ended);
// Adds the kept release as a row if it left the record as it is, and otherwise discards it.
void add_kept_release(Call& call, const LogName& name, const Record& record, const Successor& next);

// Call this after the record has been removed.
void drop_history(Call& call, const LogName& name);

}  // namespace fence

#endif
