// The settings that are kept in the file.
#ifndef FENCE_SQLITE_EXT_SETTING_STORE_H
#define FENCE_SQLITE_EXT_SETTING_STORE_H

#include <string_view>

#include "core/base/setting.h"
#include "sqlite_ext/engine/failure.h"

namespace fence {

struct Connection;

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
