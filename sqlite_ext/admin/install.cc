// fence_install(): Fence's tables, triggers and views in main, and what an older file lacks.
#include "sqlite_ext/admin/install.h"

#include "core/base/failpoint.h"
#include "core/base/layer.h"
#include "sqlite_ext/base/own_tables.h"
#include "sqlite_ext/delegation/home_store.h"
#include "sqlite_ext/engine/file_format.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/engine/journal.h"
#include "sqlite_ext/engine/virtual_table.h"
#include "sqlite_ext/protect/registry_view.h"
#include "sqlite_ext/state/control_store.h"
#include "sqlite_ext/state/schema_check.h"
#include "sqlite_ext/state/schema_rows.h"
#include "sqlite_ext/txn/write_scope.h"

namespace fence {

namespace {

// After the triggers: SQLite reads the schema in this order, and newer ones refuse
// to read a trigger on what they know to be a shadow table.
constexpr const char* marker_sql = "CREATE VIRTUAL TABLE main.fence USING fence";
constexpr const char* drop_marker_sql = "DROP TABLE IF EXISTS main.fence";

}  // namespace

bool run_script(Connection* connection, const char* script, Failure* failure) noexcept {
  const bool outer_armed = connection->armed;
  connection->armed = true;
  const int rc = sqlite3_exec(connection->db, script, nullptr, nullptr, nullptr);
  connection->armed = outer_armed;
  if (rc != SQLITE_OK) {
    failure->pass_on(connection->db, rc);
    return false;
  }
  return true;
}

bool check_may_change_schema(Connection* connection, Failure* failure) noexcept {
  static const Reason in_write = {
      Code::configuration, "cannot call this function while a statement writes in autocommit mode",
      "call it in a separate SELECT"};
  return sqlite3_get_autocommit(connection->db) == 0 || check_alone(connection, failure, in_write);
}

bool make_marker(Connection* connection, Failure* failure) noexcept {
  return run_script(connection, drop_marker_sql, failure) &&
         run_script(connection, marker_sql, failure);
}

namespace {

// The format that added fence_home_v1 and fence_life_v1, which always have a row.
constexpr int64_t home_format = 4;

bool store_new_rows(Connection* connection, int64_t format, Failure* failure) noexcept {
  Control control;
  control.format = format;
  sqlite3_randomness(sizeof control.seal_key.bytes, control.seal_key.bytes);
  return store_control(connection, control, false, failure) &&
         (format < home_format || insert_home(connection, control.seal_key, failure));
}

// *format: that of a schema-only copy, which has the tables of one format and no row in any of
// them. It stays 0 for every other file.
bool find_empty_copy(Connection* connection, int64_t* format, Failure* failure) noexcept {
  constexpr int tables_of_format[file_format] = {6, 7, 10, 16, 18, 21, 22};
  int tables = 0;
  for (const char* table : own_tables) {
    OwnRows rows(connection);
    if (!rows.start("SELECT 1 FROM main.sqlite_schema WHERE name = %.*Q", table, failure) ||
        !rows.step(failure)) {
      continue;
    }
    if (!rows.start("SELECT 1 FROM main.\"%.*w\"", table, failure) || rows.step(failure)) {
      return !failure->failed();
    }
    ++tables;
  }
  for (int i = 0; i < file_format; ++i) {
    *format = tables == tables_of_format[i] ? i + 1 : *format;
  }
  return !failure->failed();
}

// Reloading a dump puts the triggers behind the marker; some tools leave it out.
bool mend_marker(Connection* connection, WriteProgress* progress, Failure* failure) noexcept {
  bool stands = false;
  if (!marker_stands(connection, &stands, failure)) {
    return false;
  }
  progress->partial |= !stands;
  return stands || make_marker(connection, failure);
}

// The triggers that an upgrade replaces.
constexpr const char* replaced[] = {"fence_control_update", "fence_meta_update"};
const Reason replaced_is_changed = {
    Code::guard_broken,
    "cannot upgrade because trigger %f is missing or modified, and the upgrade would hide that",
    "find out what modified Fence's triggers; then run SELECT fence_repair(), upgrade again, and "
    "check the data with fence_verify"};

// Whoever changed it may have changed more: that is to be seen, not to be mended in passing.
// Other objects stay as they are, and fence_verify names them after the upgrade.
bool check_replaced(Connection* connection, Failure* failure) noexcept {
  SchemaCheck check;
  Difference found;
  VerifyStep step = check.start(connection, failure) ? VerifyStep::found : VerifyStep::failed;
  while (step == VerifyStep::found && (step = check.next(&found, failure)) == VerifyStep::found) {
    for (const char* name : replaced) {
      if (!found.temporary && same_name(found.type, "trigger") && same_name(found.name, name)) {
        Refusal refusal;
        refusal.reason = &replaced_is_changed;
        refusal.fault = name;
        failure->refuse(refusal);
        return false;
      }
    }
  }
  return step == VerifyStep::done;
}

// The marker goes first: a trigger on what it makes a shadow table would not be read again.
bool upgrade(Connection* connection, Control control, WriteProgress* progress,
             Failure* failure) noexcept {
  const OpenReader way_out(connection->db);
  const int64_t before = control.format;
  control.format = file_format;
  if (!check_replaced(connection, failure)) {
    return false;
  }
  progress->partial = true;
  if (!run_script(connection, drop_marker_sql, failure)) {
    return false;
  }
  FENCE_FAILPOINT("upgrade.marker_dropped");
  for (int64_t step = before; step < file_format; ++step) {
    if (!run_script(connection, scripts::steps[step], failure)) {
      return false;
    }
  }
  FENCE_FAILPOINT("upgrade.tables_made");
  return store_control(connection, control, true, failure) &&
         (before >= home_format || insert_home(connection, control.seal_key, failure)) &&
         prepare_end(connection, failure);
}

bool complete_or_upgrade(Connection* connection, WriteProgress* progress,
                         Failure* failure) noexcept {
  int64_t copied_format = 0;
  if (!find_empty_copy(connection, &copied_format, failure)) {
    return false;
  }
  if (copied_format != 0) {
    progress->partial = true;
    int repaired = 0;  // the shell's .schema adds a comment to each view
    if (!store_new_rows(connection, copied_format, failure) ||
        !repair_locked(connection, &repaired, progress, failure)) {
      return false;
    }
  }
  // The generation is not checked, so that an application can still open a restored file.
  Control control;
  if (!look_at_known_control(connection, &control, failure)) {
    return false;
  }
  // Only an upgraded file can protect a table. A copy's registry is empty until the replay, so the
  // view fence_protect_calls is rewritten from it last.
  const bool is_older = control.format < file_format;
  if ((is_older && !upgrade(connection, control, progress, failure)) ||
      (copied_format != 0 && !replay_protect_calls(connection, progress, failure))) {
    return false;
  }
  const OpenReader way_out(connection->db);  // not before: SQLite drops no index beside a reader
  return (!is_older || write_protect_calls(connection, failure)) &&
         mend_marker(connection, progress, failure) && prepare_end(connection, failure);
}

bool install_locked(Connection* connection, WriteProgress* progress, Failure* failure) noexcept {
  Installed installed = Installed::no;
  if (!find_installed(connection, &installed, failure)) {
    return false;
  }
  if (installed == Installed::yes) {
    return complete_or_upgrade(connection, progress, failure);
  }
  if (installed == Installed::partly) {
    failure->refuse(reasons::partly_installed);
    return false;
  }
  progress->partial = true;
  const OpenReader way_out(connection->db);
  return run_script(connection, scripts::current, failure) &&
         run_script(connection, marker_sql, failure) &&
         store_new_rows(connection, file_format, failure) && prepare_end(connection, failure);
}

// run_write would take the write lock through a table that may not exist yet.
bool install_in_transaction(Connection* connection, Failure* failure) noexcept {
  WriteProgress progress;
  const bool done = check_storage(connection, failure) && enlist(connection, failure) &&
                    install_locked(connection, &progress, failure);
  if (!done) {
    settle_joined(connection, progress, *failure);
  }
  return done;
}

}  // namespace

bool complete_copy(Connection* connection, WriteProgress* progress, Failure* failure) noexcept {
  int64_t copied_format = 0;
  return find_empty_copy(connection, &copied_format, failure) &&
         (copied_format == 0 || install_locked(connection, progress, failure));
}

void fence_install(sqlite3_context* context, int, sqlite3_value**) {
  Connection* connection = connection_of(context);
  Failure failure;
  const CallScope scope(connection, &failure);
  const auto judge = [](Failure*) { return true; };
  const auto write = [&](WriteProgress* progress, Failure* failed) {
    const bool done = install_locked(connection, progress, failed);
    FENCE_FAILPOINT("install.before_commit");
    return done;
  };
  if (!scope.entered() || !check_may_change_schema(connection, &failure) ||
      !(in_transaction(connection->db) ? install_in_transaction(connection, &failure)
                                       : run_write(connection, judge, write, &failure))) {
    failure.raise(context);
    return;
  }
  FENCE_FAILPOINT("install.after_commit");
  return_defensive(connection);
  sqlite3_result_int64(context, file_format);
}

// The virtual table `fence`, which stands in every fenced file and has no rows.
// It makes the tables fence_* its shadow tables: under DEFENSIVE, SQLite itself
// then refuses ordinary statements that would write to them.

namespace {

const Reason not_dropped = {
    Code::configuration, "cannot drop table \"fence\", which marks this file as fenced",
    "leave the table in place, because it helps protect Fence's internal tables"};

struct MarkerTable : VirtualTable {
  static constexpr const char* columns = "CREATE TABLE x(unused)";
  static constexpr bool eponymous = false;

  // A dump creates main.fence with a plain statement.
  static bool may_create(Connection* connection, int count, const char* const* names) noexcept {
    return connection->armed || (count == 3 && std::strcmp(names[1], "main") == 0 &&
                                 std::strcmp(names[2], "fence") == 0);
  }
  // Fence itself may, to put it back in its place.
  static bool may_drop(Connection* connection, sqlite3_vtab* table) noexcept {
    if (connection->armed || !layer(Layer::marker_destroy)) {
      return true;
    }
    Failure failure;
    failure.refuse(not_dropped);
    failure.raise(table);
    return false;
  }

  // name: what follows "fence_" in a table's name.
  // The _v1 suffix matters. Under DEFENSIVE, SQLite 3.41 and later cut a name at its last
  // underscore, and refuse the table's triggers if the rest names a known virtual table. With
  // plain fence_oplog, the marker of one file would make a second attached file unreadable.
  static int is_shadow(const char* name) noexcept {
    if (!layer(Layer::marker)) {
      return 0;
    }
    for (const char* own : own_tables) {
      if (sqlite3_stricmp(name, own + sizeof own_prefix - 1) == 0) {
        return 1;
      }
    }
    return 0;
  }

  // Without it SQLite renames the table and asks nobody.
  static int rename(sqlite3_vtab* table, const char*) noexcept {
    Failure failure;
    failure.refuse(not_dropped);
    return failure.raise(table);
  }

  static constexpr void complete(sqlite3_module* module) noexcept {
    module->xRename = layer(Layer::marker_destroy) ? rename : nullptr;
    module->xShadowName = is_shadow;
  }
};

}  // namespace

int register_marker_table(Connection* connection) noexcept {
  return register_module<MarkerTable>(connection, "fence");
}

}  // namespace fence
