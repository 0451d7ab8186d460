// fence_policy_set. A file has no standbys, so its policy is always local.
#include "core/state/policy.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

// (policy)
FENCE_FUNCTION(fence_policy_set) {
  Policy policy = Policy::local;
  call.require(parse_policy(call.name(0, reasons::bad_policy), &policy), reasons::bad_policy);
  call.require(policy != Policy::quorum, reasons::no_standby);
  check_installed(call);
  check_alone(call);
}

}  // namespace fence
