#include "sqlite_ext/state/control_store.h"

#include "core/base/layer.h"
#include "core/state/lineage.h"
#include "sqlite_ext/base/row.h"
#include "sqlite_ext/engine/connection.h"
#include "sqlite_ext/engine/file_format.h"

namespace fence {

namespace reasons {
const Reason corrupt_control = {Code::corrupt, "control row of this file is corrupt",
                                "restore the file from a backup"};
}  // namespace reasons

namespace {

// Columns of Sql::read_control.
enum Column : int { col_id, col_format, col_seal_key, col_generation };

}  // namespace

bool look_at_known_control(Connection* connection, Control* control, Failure* failure) noexcept {
  Use use(connection, Sql::read_control);
  if (!use.step()) {
    refuse_missing_row(connection, use.rc(), failure);
    return false;
  }
  control->format = sqlite3_column_int64(use.get(), col_format);
  if (!is_known_format(control->format)) {
    failure->refuse(reasons::unknown_format, control->format);
    return false;
  }
  if (!read_16_bytes(use.get(), col_seal_key, control->seal_key.bytes) ||
      !read_integer(use.get(), col_generation, &control->generation) || control->generation < 0) {
    failure->refuse(reasons::corrupt_control);
    return false;
  }
  return true;
}

bool look_at_control(Connection* connection, Control* control, Failure* failure) noexcept {
  return look_at_known_control(connection, control, failure) &&
         check_format(control->format, failure);
}

bool read_control(Connection* connection, Control* control, Failure* failure) noexcept {
  return look_at_control(connection, control, failure) &&
         check_generation(connection, control->generation, failure);
}

bool check_generation(Connection* connection, int64_t generation, Failure* failure) noexcept {
  const Reason* reason = judge_generation(generation, connection->min_generation);
  if (reason == nullptr || !layer(Layer::generation)) {
    return true;
  }
  failure->refuse(*reason, generation);
  return false;
}

bool store_control(Connection* connection, const Control& control, bool stored,
                   Failure* failure) noexcept {
  Row row;
  row.kind = "control";
  row.add(integer_field(1));
  row.add(integer_field(control.format));
  row.add(blob_field(control.seal_key.bytes, sizeof control.seal_key.bytes));
  row.add(integer_field(control.generation));
  return write_row(connection, stored ? Sql::update_control : Sql::insert_control, row, failure);
}

namespace {

const Reason corrupt_setting = {Code::corrupt, "stored value of the setting is invalid",
                                "set it again with fence_config"};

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
