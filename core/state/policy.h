// When a change of ownership is acknowledged: fence_policy_set.
#ifndef FENCE_CORE_POLICY_H
#define FENCE_CORE_POLICY_H

#include <string_view>

#include "core/base/refusal.h"

namespace fence {

enum class Policy : unsigned char {
  local,   // once it is durable here, and on standbys as far as the session asks
  quorum,  // once the synchronous standbys have it
};

// False if no policy has that name.
bool parse_policy(std::string_view name, Policy* policy) noexcept;
const char* policy_name(Policy policy) noexcept;

namespace reasons {
extern const Reason bad_policy;
extern const Reason no_standby;
}  // namespace reasons

}  // namespace fence

#endif
