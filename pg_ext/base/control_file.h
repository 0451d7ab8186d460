// Tells a server from a copy of its files, which may run on the same machine with the same system
// identifier and timeline.
#ifndef FENCE_PG_EXT_CONTROL_FILE_H
#define FENCE_PG_EXT_CONTROL_FILE_H

#include <cstdint>
#include <string_view>

namespace fence {

// The birth time of the control file in nanoseconds, or unknown_server where it cannot be trusted.
int64_t this_server();

// The same as text, for fence_internal.life.
std::string_view server_mark();

// What releases 0.1.0 and 0.2.0 stored there, which includes the inode number. It is accepted, so
// that their delegations and leases outlast an upgrade.
std::string_view earlier_server_mark();

}  // namespace fence

#endif
