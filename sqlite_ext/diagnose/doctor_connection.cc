// What fence_doctor finds of the connection: its switches, and whether what has Fence's names
// there is Fence's own.
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/engine/functions.h"
#include "sqlite_ext/protect/protected_tables.h"

namespace fence {

namespace {

// A trigger asks the guard, so Fence's own tables need a depth of 1.
constexpr int least_trigger_depth = 1;

void report(Doctor& doctor, Weakness kind, const char* repair, const char* detail = "") {
  doctor.report(kind, {.object = "connection", .detail = detail, .repair = repair});
}

bool is_on(sqlite3* db, int option) {
  int value = 0;
  sqlite3_db_config(db, option, -1, &value);
  return value != 0;
}

// A probe takes any error for the work of an impostor. This fails the call if the last one was only
// interrupted, or lacked memory.
void check_probe(Call& call) {
  if (const int rc = sqlite3_errcode(call.db()); rc == SQLITE_INTERRUPT || rc == SQLITE_NOMEM) {
    call.pass_on(rc);
  }
}

bool is_lost(Call& call, bool (*is_reached)(Connection*)) {
  if (!call.ok() || is_reached(call.connection())) {
    return false;
  }
  check_probe(call);
  return true;
}

void find_switches(Doctor& doctor) {
  Connection* connection = doctor.connection();
  sqlite3* db = doctor.db();
  if (!is_on(db, SQLITE_DBCONFIG_DEFENSIVE)) {
    // If loading has withheld it, it would make the schema unreadable as it is.
    report(doctor, Weakness::defensive_off,
           connection->defensive != Defensive::settled ? "SELECT fence_repair()"
                                                       : "SELECT fence_config('defensive', 1)");
  }
  if (!has_shadow_tables() && !connection->authorizer) {
    report(doctor, Weakness::defensive_blind, "SELECT fence_config('authorizer', 1)");
  }
  if (connection->authorizer && is_lost(doctor, authorizer_reached)) {
    report(doctor, Weakness::authorizer_lost, "SELECT fence_config('authorizer', 1)");
  }
  if (!is_on(db, SQLITE_DBCONFIG_ENABLE_TRIGGER)) {
    report(doctor, Weakness::triggers_off,
           "-- call sqlite3_db_config(db, SQLITE_DBCONFIG_ENABLE_TRIGGER, 1, NULL)");
  }
  if (is_on(db, SQLITE_DBCONFIG_WRITABLE_SCHEMA)) {
    report(doctor, Weakness::writable_schema, "PRAGMA writable_schema = OFF");
  }
  if (is_on(db, SQLITE_DBCONFIG_TRUSTED_SCHEMA)) {
    report(doctor, Weakness::trusted_schema, "PRAGMA trusted_schema = OFF");
  }
  if (const int depth = sqlite3_limit(db, SQLITE_LIMIT_TRIGGER_DEPTH, -1);
      depth < least_trigger_depth) {
    report(doctor, Weakness::trigger_depth,
           "-- call sqlite3_limit(db, SQLITE_LIMIT_TRIGGER_DEPTH, 1000)",
           doctor.format("%lld", depth));
  }
}

Found find(Call& call, const char* schema, const char* name) {
  const Found found = call.ok() ? find_table(call.connection(), schema, name) : Found::unknown;
  if (found == Found::nothing) {
    check_probe(call);
  }
  return found;
}

bool is_own(Found found) { return found == Found::own || found == Found::unknown; }

// Whether a module that is not Fence's stands behind the name. It is looked for in both schemas,
// because a table may hide it in one.
bool is_replaced(Call& call, const char* name) {
  const Found in_temp = find(call, "temp", name);
  // This module of Fence has no table unless one was created.
  if (sqlite3_stricmp(name, "fence_transaction") == 0) {
    return in_temp == Found::foreign;
  }
  return !is_own(in_temp) && !is_own(find(call, "main", name));
}

// The marker is found in main, and in temp only if another module has its name.
bool is_marker_replaced(Call& call) {
  const int64_t markers =
      read_number(call,
                  "SELECT count(*) FROM main.sqlite_schema WHERE type = 'table' AND name = 'fence'"
                  " AND rootpage = 0");
  return find(call, "temp", "fence") == Found::foreign ||
         (markers > 0 && !is_own(find(call, "main", "fence")));
}

// Whoever has taken a name cannot be made to give it back.
void report_replaced(Doctor& doctor, Weakness kind, const char* name) {
  const char* type = kind == Weakness::function_replaced ? "function" : "module";
  doctor.report(kind, {.object = doctor.format("%s %s", type, name),
                       .repair = "-- open a new connection, load Fence, and do not register "
                                 "anything else under this name"});
}

}  // namespace

void find_connection_faults(Doctor& doctor) {
  const bool ignores_checks = read_number(doctor, "PRAGMA ignore_check_constraints") != 0;
  const bool reads_uncommitted = read_number(doctor, "PRAGMA read_uncommitted") != 0;
  find_switches(doctor);
  if (ignores_checks) {
    report(doctor, Weakness::ignore_check_constraints, "PRAGMA ignore_check_constraints = OFF");
  }
  if (reads_uncommitted) {
    report(doctor, Weakness::read_uncommitted, "PRAGMA read_uncommitted = OFF");
  }
}

void find_replaced(Doctor& doctor) {
  if (is_lost(doctor, guard_reached)) {
    report_replaced(doctor, Weakness::function_replaced, guard_name);
  }
  if (is_lost(doctor, row_check_reached)) {
    report_replaced(doctor, Weakness::function_replaced, row_check_name);
  }
  if (is_lost(doctor, clock_reached)) {
    report_replaced(doctor, Weakness::function_replaced, clock_name);
  }
  for (const char* name : module_names) {
    if (is_replaced(doctor, name)) {
      report_replaced(doctor, Weakness::module_replaced, name);
    }
  }
  if (is_marker_replaced(doctor)) {
    report_replaced(doctor, Weakness::module_replaced, "fence");
  }
}

}  // namespace fence
