// Time that the wall clock has no part in: whatever happens to that, it goes on evenly.
#ifndef FENCE_PG_EXT_CLOCK_H
#define FENCE_PG_EXT_CLOCK_H

#include <time.h>

#include <cstdint>

#include "core/base/boot_id.h"

namespace fence {

inline int64_t clock_ms(clockid_t clock) {
  timespec now;
  clock_gettime(clock, &now);
  return int64_t{now.tv_sec} * 1000 + now.tv_nsec / 1000000;
}

// Only for what must be compared between machines.
inline int64_t wall_clock_us() {
  timespec now;
  clock_gettime(CLOCK_REALTIME, &now);
  return int64_t{now.tv_sec} * 1000000 + now.tv_nsec / 1000;
}

// Milliseconds since some moment in the past, for bounded waits.
inline int64_t monotonic_ms() { return clock_ms(CLOCK_MONOTONIC); }

// Milliseconds since the machine was started, those included that it slept: the clock of leases.
inline int64_t boottime_ms() { return clock_ms(CLOCK_BOOTTIME); }

// Which run of the machine this is: what its clock of leases says counts in that run only.

// The same for as long as the server runs. An error of the server where the kernel does not say.
const BootId& current_boot();

}  // namespace fence

#endif
