// The control row: what the file is, and how often it was anchored.
#ifndef FENCE_SQLITE_EXT_CONTROL_STORE_H
#define FENCE_SQLITE_EXT_CONTROL_STORE_H

#include <string_view>

#include "core/base/setting.h"
#include "sqlite_ext/base/seal.h"
#include "sqlite_ext/engine/failure.h"
#include "sqlite_ext/engine/file_format.h"

namespace fence {

struct Connection;

struct Control {
  int64_t format = file_format;
  SealKey seal_key;
  int64_t generation = 0;
};

// For calls that act: ZF012 where Fence is not installed or the format is not ours, ZF019
// for values that cannot be, ZF007 for a file that is older than the connection knows.
bool read_control(Connection* connection, Control* control, Failure* failure) noexcept;

// The same without the last check, for a call that only looks at the file.
bool look_at_control(Connection* connection, Control* control, Failure* failure) noexcept;

// Also accepts an older format, for fence_install and fence_doctor.
bool look_at_known_control(Connection* connection, Control* control, Failure* failure) noexcept;

// That check alone, for calls that have read the generation together with other things.
bool check_generation(Connection* connection, int64_t generation, Failure* failure) noexcept;

// Stores the control row; stored: in the place of the one that is there.
// The row has no checksum, because its generation is compared with a number outside the file.
bool store_control(Connection* connection, const Control& control, bool stored,
                   Failure* failure) noexcept;

namespace reasons {
extern const Reason corrupt_control;
}  // namespace reasons

// The settings that are kept in the file.

struct StoredSetting {
  bool there = false;  // false: the default holds
  bool sound = false;  // a number in range
  int64_t value = 0;
};

bool read_stored_setting(Connection* connection, const SettingRule& rule, StoredSetting* stored,
                         Failure* failure) noexcept;

// What holds of a setting that there is. ZF019 where its value cannot be.
bool read_setting(Connection* connection, std::string_view name, int64_t* value,
                  Failure* failure) noexcept;

}  // namespace fence

#endif
