// Identifies one boot of a machine. Lease times are readings of a clock that restarts at boot, so
// they are comparable only under the same ID.
#ifndef FENCE_CORE_BOOT_ID_H
#define FENCE_CORE_BOOT_ID_H

#include <cstring>

namespace fence {

inline constexpr const char* boot_file = "/proc/sys/kernel/random/boot_id";

// The kernel's boot_id.
struct BootId {
  unsigned char bytes[16] = {};
};

inline bool operator==(const BootId& left, const BootId& right) noexcept {
  return std::memcmp(left.bytes, right.bytes, sizeof left.bytes) == 0;
}
inline bool operator!=(const BootId& left, const BootId& right) noexcept {
  return !(left == right);
}

}  // namespace fence

#endif
