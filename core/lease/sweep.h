// Which keys fence_sweep removes. The SQL edition has the same rules.
#ifndef FENCE_CORE_SWEEP_H
#define FENCE_CORE_SWEEP_H

#include "core/lease/handover.h"

namespace fence {

// How many keys one call examines. Each that it removes stays locked until the commit.
constexpr int64_t most_swept = 250;

// What is stored of a key, apart from its values.
struct SweptKey {
  Record record;
  Handover handover;
  KeyLease lease;
  int64_t deleted_at_ms = 0;  // if the record says that it is deleted
  int64_t last_idx = -1;      // the highest ever stored
};

struct Sweep {
  int64_t older_than_ms = 0;
  bool jobs = false;
  int64_t now_ms = 0;  // by the clock of handovers and deletions
  int64_t unix_us = 0;
  LeaseClock lease_clock;

  // If not, the key stays, and nothing else of it need be read.
  bool is_old(const Handover& handover) const noexcept;
  // Whether the key goes, unless it has a value that is_data() or an open transaction uses it.
  bool is_due(const SweptKey& key) const noexcept;
  bool is_data(std::string_view value_name) const noexcept;
};

// Whether the namespace can be swept. Returns nullptr if it can.
const Reason* judge_sweep_rule(const NamespaceRule& rule) noexcept;

// Whether the namespace's floor must rise to the epoch of a removed key.
bool raises_floor(const NamespaceRule& rule, int64_t epoch) noexcept;

// The result of fence_sweep. `next` is empty at the end of the namespace.
void put_swept(int64_t removed, std::string_view next, JsonText* json) noexcept;

namespace reasons {
extern const Reason bad_sweep_age;
extern const Reason bad_sweep_after;  // %f: what is wrong with it
extern const Reason bad_jobs;
}  // namespace reasons

}  // namespace fence

#endif
