// The one path behind every form of append.
#ifndef FENCE_SQLITE_EXT_APPEND_H
#define FENCE_SQLITE_EXT_APPEND_H

#include "sqlite_ext/state/log_store.h"

namespace fence {

struct Append {
  OwnerCall caller;
  std::span<NewEntry> entries;  // They ascend, and no idx occurs twice.
  Maybe<int64_t> expected_last = {};
  bool hides_resend = false;  // The caller is not told whether its one entry was new.
  bool only_new = false;      // An entry that is already stored fails the call.
};

// Stores all entries or none, under main's write lock. Returns how many were not there yet.
int64_t run_append(Call& call, const Append& append);

}  // namespace fence

#endif
