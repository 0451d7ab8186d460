// What a transaction needs from shard/ and delegation/, which this folder may not include. Nothing
// here is called for a plain key.
#ifndef FENCE_PG_EXT_FEATURE_HOOKS_H
#define FENCE_PG_EXT_FEATURE_HOOKS_H

#include <string_view>

#include "core/delegation/delegation.h"
#include "pg_ext/txn/assertions.h"

namespace fence {

struct FeatureHooks {
  // Whether an assertion still holds, by what is committed now.
  Refusal (*recheck_shard)(std::string_view space, int shard, const Claimant& claimant);
  Refusal (*recheck_delegation)(const RecordName& name, const Holding& by);
  // Stores the release of a delegation. count: how many things the transaction releases.
  void (*release_delegation)(const Assertion& released, const Assertions& asserted, int count);
  // Notes that a commit under the delegation is not flushed. False if that cannot be done at once.
  // locked: the commit holds the lock of the delegation's key.
  bool (*note_unflushed)(const Assertion& asserted, bool locked);
};

// Set when the library is loaded.
extern FeatureHooks feature_hooks;

}  // namespace fence

#endif
