// The clock by which leases are judged: milliseconds since the machine was started, which goes on
// while it sleeps and is never set.
#ifndef FENCE_SQLITE_EXT_BOOT_CLOCK_H
#define FENCE_SQLITE_EXT_BOOT_CLOCK_H

#include <cstring>

#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

int64_t boot_ms() noexcept;

// Which life of the machine this is. ZF012 where that cannot be found out.
bool read_boot_id(Connection* connection, BootId* boot, Failure* failure) noexcept;

// fence_clock_v1(boot[, file]): boot_ms() of that life of the machine; NULL in another one, and
// where no such file is open. For the views.
inline constexpr const char* clock_name = "fence_clock_v1";
int register_clock(Connection* connection) noexcept;

// Is it what its call finds on this connection?
bool clock_reached(Connection* connection) noexcept;

}  // namespace fence

#endif
