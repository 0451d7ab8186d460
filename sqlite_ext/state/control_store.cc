#include "sqlite_ext/state/control_store.h"

#include "core/base/layer.h"
#include "core/state/lineage.h"
#include "sqlite_ext/engine/query.h"

namespace fence {

namespace reasons {
const Reason corrupt_control = {Code::corrupt, "control row of this file is corrupt",
                                "restore the file from a backup"};
}  // namespace reasons

namespace {

const Reason corrupt_setting = {Code::corrupt, "stored value of the setting is invalid",
                                "set it again with fence_config"};

}  // namespace

Control look_at_known_control(Call& call) {
  Control control;
  Query row(call, Sql::read_control);
  if (row.expect_row()) {
    control.format = row.integer(1);
    call.require(is_known_format(control.format), reasons::unknown_format, control.format);
    const bool is_whole = read_columns(row, 2, control.seal_key, control.generation);
    call.require(is_whole && control.generation >= 0, reasons::corrupt_control);
  }
  return control;
}

Control look_at_control(Call& call) {
  const Control control = look_at_known_control(call);
  check_format(call, control.format);
  return control;
}

Control read_control(Call& call) {
  const Control control = look_at_control(call);
  check_generation(call, control.generation);
  return control;
}

void check_generation(Call& call, int64_t generation) {
  if (layer(Layer::generation)) {
    call.check(judge_generation(generation, call.connection()->min_generation), generation);
  }
}

void store_control(Call& call, const Control& control, bool replaces) {
  write_row(call, replaces ? Sql::update_control : Sql::insert_control, "control",
            {1, control.format, control.seal_key, control.generation});
}

StoredSetting read_stored_setting(Call& call, const SettingRule& rule) {
  Query row(call, Sql::read_setting, {rule.name});
  if (!row.next()) {
    return {};
  }
  const int64_t value = row.integer(0);
  return {true, row.type(0) == SQLITE_INTEGER && setting_in_range(rule, value), value};
}

int64_t read_setting(Call& call, std::string_view name) {
  const SettingRule& rule = *find_setting(name);
  const StoredSetting stored = read_stored_setting(call, rule);
  call.require(!stored.there || stored.sound, corrupt_setting);
  return stored.sound ? stored.value : rule.fallback;
}

}  // namespace fence
