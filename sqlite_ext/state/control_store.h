// The control row, which says what the file is and how often it was anchored, and the settings that
// are kept in the file.
#ifndef FENCE_SQLITE_EXT_CONTROL_STORE_H
#define FENCE_SQLITE_EXT_CONTROL_STORE_H

#include "core/base/setting.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/engine/file_format.h"

namespace fence {

struct Control {
  int64_t format = file_format;
  SealKey seal_key;
  int64_t generation = 0;
};

// For calls that act. It fails with ZF012 if Fence is not installed or the format is not ours, with
// ZF019 for impossible values, and with ZF007 for a file that is older than the connection knows.
Control read_control(Call& call);

// The same without the last check, for a call that only looks at the file.
Control look_at_control(Call& call);

// This one also accepts an older format, for fence_install and fence_doctor.
Control look_at_known_control(Call& call);

// That last check alone, for calls that have read the generation together with other things.
void check_generation(Call& call, int64_t generation);

// The row has no checksum, because its generation is compared with a number outside the file.
void store_control(Call& call, const Control& control, bool replaces);

namespace reasons {
extern const Reason corrupt_control;
}  // namespace reasons

struct StoredSetting {
  bool there = false;  // Otherwise the default holds.
  bool sound = false;  // It is a number in range.
  int64_t value = 0;
};

StoredSetting read_stored_setting(Call& call, const SettingRule& rule);

// Returns the value that holds for a known setting. It fails with ZF019 if that is impossible.
int64_t read_setting(Call& call, std::string_view name);

}  // namespace fence

#endif
