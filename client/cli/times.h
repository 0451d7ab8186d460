// Parses durations and points in time. Each function returns none for a malformed text.
#ifndef FENCE_CLI_TIMES_H
#define FENCE_CLI_TIMES_H

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "fence/retry.h"

namespace fence::cli {

// Adds up parts such as 1h and 0.5 min. None above the limit. The other clients read the same
// texts: see regress/conformance/vectors/durations.json.
std::optional<Duration> parse_duration(std::string_view text, Duration most);

// A job's tick: an integer, or a date such as 2027-01-31, which stands for its midnight in UTC in
// Unix seconds. See regress/conformance/vectors/ticks.json.
std::optional<int64_t> parse_tick(std::string_view text);

// In milliseconds since 1970. It reads every form that the command or psql prints. The default zone
// is UTC. A timeline's labels, 16:00 and 12-31, mean the latest such time up to now_ms.
std::optional<int64_t> parse_time(const std::string& text, int64_t now_ms);

}  // namespace fence::cli

#endif
