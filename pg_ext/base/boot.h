// Which run of the machine this is: what its clock of leases says counts in that run only.
#ifndef FENCE_PG_EXT_BOOT_H
#define FENCE_PG_EXT_BOOT_H

#include "core/base/boot_id.h"

namespace fence {

// The same for as long as the server runs. An error of the server where the kernel does not say.
const BootId& current_boot();

}  // namespace fence

#endif
