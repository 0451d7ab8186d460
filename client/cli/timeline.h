// The drawing of `fence history --timeline`. It asks no database and no clock.
#ifndef FENCE_CLI_TIMELINE_H
#define FENCE_CLI_TIMELINE_H

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace fence::cli {

// A row of fence_history, or a current owner. Times are milliseconds since 1970.
struct Tenure {
  std::string key;
  std::string label;  // empty if it has none
  std::string cause;  // empty for a current owner
  std::optional<int64_t> since_ms;
  int64_t held_ms = 0;  // of an ended one whose start is known
  int64_t at_ms = 0;    // of an ended one
  std::optional<int64_t> seq = {};
  bool is_member = false;  // the key is a fleet's member, and no shard
  bool has_predecessor =
      false;  // the row before it is stored, although it may not be a tenure here
};

struct Timeline {
  std::vector<Tenure> tenures;
  int64_t now_ms = 0;
  std::optional<int64_t> period_ms;  // otherwise all that the tenures cover
  int64_t unrecorded_releases = 0;
  size_t most_lanes = 20;
};

// Lines of at most 80 columns.
std::string draw(const Timeline& timeline);

}  // namespace fence::cli

#endif
