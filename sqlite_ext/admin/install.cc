// fence_install creates Fence's tables, triggers and views in main, or what an older file lacks.
#include "sqlite_ext/admin/install.h"

#include "core/base/failpoint.h"
#include "sqlite_ext/base/own_tables.h"
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/protect/registry_view.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/state/schema_check.h"
#include "sqlite_ext/state/schema_rows.h"
#include "sqlite_ext/txn/function.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

const Reason in_write = {Code::configuration,
                         "cannot call this function while a statement writes in autocommit mode",
                         "call it in a separate SELECT"};
const Reason replaced_is_changed = {
    Code::guard_broken,
    "cannot upgrade because trigger %f is missing or modified, and the upgrade would hide that",
    "find out what modified Fence's triggers; then run SELECT fence_repair(), upgrade again, and "
    "check the data with fence_verify"};

// The marker must come after the triggers. SQLite reads the schema in that order, and newer
// versions refuse to read a trigger on what they know to be a shadow table.
constexpr const char* create_marker = "CREATE VIRTUAL TABLE main.fence USING fence";
constexpr const char* drop_marker = "DROP TABLE IF EXISTS main.fence";

// This format added fence_home_v1 and fence_life_v1, which always have a row.
constexpr int64_t home_format = 4;

void store_new_rows(Call& call, int64_t format) {
  Control control;
  control.format = format;
  sqlite3_randomness(sizeof control.seal_key.bytes, control.seal_key.bytes);
  store_control(call, control, false);
  if (format >= home_format) {
    insert_home(call, control.seal_key);
  }
}

// Returns the format of a schema-only copy, which has the tables of one format and no row in any of
// them. Any other file has none.
std::optional<int64_t> find_empty_copy(Call& call) {
  constexpr int tables_of_format[file_format] = {6, 7, 10, 16, 18, 21, 22};
  int tables = 0;
  for (const char* table : own_tables) {
    if (!OneOffQuery(call, "SELECT 1 FROM main.sqlite_schema WHERE name = %.*Q", table).next()) {
      continue;
    }
    if (OneOffQuery(call, "SELECT 1 FROM main.\"%.*w\"", table).next()) {
      return std::nullopt;
    }
    ++tables;
  }
  for (int64_t format = 1; format <= file_format && call.ok(); ++format) {
    if (tables == tables_of_format[format - 1]) {
      return format;
    }
  }
  return std::nullopt;
}

// Whoever changed a trigger that the upgrade replaces may have changed more. That must be seen, and
// not mended in passing. Other objects stay as they are, so fence_verify names them afterwards.
void check_replaced_triggers(Call& call) {
  SchemaCheck schema;
  schema.start(call);
  while (const std::optional<Difference> found = schema.next(call)) {
    for (const char* name : {"fence_control_update", "fence_meta_update"}) {
      if (!found->temporary && same_name(found->type, "trigger") && same_name(found->name, name)) {
        Refusal refusal;
        refusal.reason = &replaced_is_changed;
        refusal.fault = name;
        return call.refuse(refusal);
      }
    }
  }
}

// The marker goes first, because SQLite would not read a new trigger on one of its shadow tables.
void upgrade(Call& call, Control control) {
  const OpenReader way_out(call);
  check_replaced_triggers(call);
  call.note_write();
  run_script(call, drop_marker);
  if (!call.ok()) {
    return;
  }
  FENCE_FAILPOINT("upgrade.marker_dropped");
  const int64_t before = std::exchange(control.format, file_format);
  for (int64_t step = before; step < file_format; ++step) {
    run_script(call, scripts::steps[step]);
  }
  if (!call.ok()) {
    return;
  }
  FENCE_FAILPOINT("upgrade.tables_made");
  store_control(call, control, true);
  if (before < home_format) {
    insert_home(call, control.seal_key);
  }
  prepare_end(call);
}

void complete_or_upgrade(Call& call) {
  const std::optional<int64_t> copied_format = find_empty_copy(call);
  if (copied_format) {
    call.note_write();
    store_new_rows(call, *copied_format);
    repair_schema(call);  // The shell's .schema adds a comment to each view.
  }
  // The generation is not checked, so that an application can still open a restored file.
  const Control control = look_at_known_control(call);
  const bool is_older = control.format < file_format;
  if (is_older) {
    upgrade(call, control);
  }
  // Only an upgraded file can protect a table. A copy's registry is empty until the replay, so the
  // view fence_protect_calls is rewritten from it last.
  if (copied_format) {
    replay_protect_calls(call);
  }
  const OpenReader way_out(call);  // It opens this late because no index drops beside a reader.
  if (is_older) {
    write_protect_calls(call);
  }
  // Loading a dump puts the triggers behind the marker, and some tools leave the marker out.
  if (!marker_stands(call)) {
    call.note_write();
    make_marker(call);
  }
  prepare_end(call);
}

void create_schema(Call& call) {
  call.note_write();
  const OpenReader way_out(call);
  run_script(call, scripts::current);
  run_script(call, create_marker);
  store_new_rows(call, file_format);
  prepare_end(call);
}

void install(Call& call) {
  switch (find_installed(call)) {
    case Installed::no:
      return create_schema(call);
    case Installed::yes:
      return complete_or_upgrade(call);
    case Installed::partly:
      return call.refuse(reasons::partly_installed);
  }
}

// run_write would take the write lock through a table that may not exist yet.
void install_in_transaction(Call& call) {
  check_storage(call);
  enlist(call);
  install(call);
  settle_joined(call);
}

}  // namespace

void check_may_change_schema(Call& call) {
  if (sqlite3_get_autocommit(call.db()) != 0) {
    check_alone(call, in_write);
  }
}

void make_marker(Call& call) {
  run_script(call, drop_marker);
  run_script(call, create_marker);
}

void complete_copy(Call& call) {
  if (find_empty_copy(call)) {
    install(call);
  }
}

FENCE_FUNCTION(fence_install) {
  check_may_change_schema(call);
  if (call.ok() && in_transaction(call.db())) {
    install_in_transaction(call);
  } else {
    run_write(call, [&] {
      install(call);
      FENCE_FAILPOINT("install.before_commit");
    });
  }
  if (!call.ok()) {
    return;
  }
  FENCE_FAILPOINT("install.after_commit");
  return_defensive(call.connection());
  call.result(file_format);
}

}  // namespace fence
