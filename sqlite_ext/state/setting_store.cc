#include "sqlite_ext/state/setting_store.h"

#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/storage.h"

namespace fence {

namespace {

const Reason corrupt_setting = {Code::corrupt, "the stored value of the setting cannot be",
                                "set it anew with fence_config"};

}  // namespace

bool read_stored_setting(Connection* connection, const SettingRule& rule, StoredSetting* stored,
                         Failure* failure) noexcept {
  Use use(connection, Sql::read_setting);
  if (use.ready()) {
    bind_field(use.get(), 1, text_field(rule.name));
  }
  if (use.step()) {
    stored->there = true;
    stored->value = sqlite3_column_int64(use.get(), 0);
    stored->sound = sqlite3_column_type(use.get(), 0) == SQLITE_INTEGER &&
                    setting_in_range(rule, stored->value);
    return true;
  }
  if (use.rc() != SQLITE_OK) {
    refuse_unreadable(connection, use.rc(), failure);
    return false;
  }
  return true;
}

bool read_setting(Connection* connection, std::string_view name, int64_t* value,
                  Failure* failure) noexcept {
  const SettingRule& rule = *find_setting(name);
  StoredSetting stored;
  if (!read_stored_setting(connection, rule, &stored, failure)) {
    return false;
  }
  if (stored.there && !stored.sound) {
    failure->refuse(corrupt_setting);
    return false;
  }
  *value = stored.there ? stored.value : rule.fallback;
  return true;
}

}  // namespace fence
