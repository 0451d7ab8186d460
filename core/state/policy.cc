#include "core/state/policy.h"

namespace fence {

namespace reasons {
const Reason bad_policy = {Code::out_of_range, "unrecognized policy", "pass 'local' or 'quorum'"};
const Reason no_standby = {
    Code::configuration, "policy quorum requires a synchronous standby, and none is configured",
    "set synchronous_standby_names on PostgreSQL, or call fence_policy_set('local')"};
}  // namespace reasons

bool parse_policy(std::string_view name, Policy* policy) noexcept {
  *policy = name == policy_name(Policy::quorum) ? Policy::quorum : Policy::local;
  return name == policy_name(*policy);
}

const char* policy_name(Policy policy) noexcept {
  return policy == Policy::quorum ? "quorum" : "local";
}

}  // namespace fence
