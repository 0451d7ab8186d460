// What fence_doctor finds in the file: is Fence in it, and are its objects those that it made?
#include "core/state/lineage.h"
#include "sqlite_ext/diagnose/doctor.h"
#include "sqlite_ext/state/schema_check.h"

namespace fence {

namespace {

bool is_marker(const Difference& found) { return found.name == "fence"; }

Weakness kind_of(const Difference& found) {
  using enum Weakness;
  const auto choose = [&](Weakness missing, Weakness changed, Weakness other) {
    return found.how == Differs::missing   ? missing
           : found.how == Differs::changed ? changed
                                           : other;
  };
  if (found.type == "table") {
    return is_marker(found) && !found.temporary
               ? choose(marker_missing, marker_changed, marker_misplaced)
               : choose(own_table_missing, own_table_changed, own_name_hidden);
  }
  if (found.type == "trigger") {
    return choose(own_trigger_missing, own_trigger_changed, own_trigger_foreign);
  }
  if (found.type == "index") {
    return choose(own_index_missing, own_index_changed, own_index_foreign);
  }
  return found.type == "view" ? choose(own_view_missing, own_view_changed, own_name_hidden)
                              : own_name_hidden;
}

// A table of the application keeps its rows, and only gets out of the way.
const char* removal_of(Doctor& doctor, const Difference& found) {
  const char* schema = found.temporary ? "temp" : "main";
  if (found.type == "table" && !is_virtual_table(found)) {
    return doctor.format("ALTER TABLE %s.\"%w\" RENAME TO \"%w_renamed\"", schema, found.name,
                         found.name);
  }
  const char* type = found.type == "trigger" ? "TRIGGER"
                     : found.type == "index" ? "INDEX"
                     : found.type == "view"  ? "VIEW"
                                             : "TABLE";
  return doctor.format("DROP %s %s.\"%w\"", type, schema, found.name);
}

const char* repair_of(Doctor& doctor, const Difference& found, bool can_repair) {
  if (found.how == Differs::hides || found.how == Differs::foreign) {
    return repair_by_ddl(doctor, removal_of(doctor, found));
  }
  if (is_marker(found) && found.how == Differs::changed && !is_virtual_table(found)) {
    return doctor.format("%s; SELECT fence_repair()",
                         repair_by_ddl(doctor, removal_of(doctor, found)));
  }
  // An index that SQLite makes with its table goes only with the table.
  const bool holds_data =
      (found.type == "table" && !is_marker(found)) || begins_with(found.name, "sqlite_autoindex_");
  return can_repair && !holds_data ? "SELECT fence_repair()" : restore;
}

// A name that is taken comes before what is missing for it, because repairs are run in that order.
void report_differences(Doctor& doctor, bool can_repair) {
  SchemaCheck schema;
  schema.start(doctor);
  while (const std::optional<Difference> found = schema.next(doctor)) {
    char object[256];
    TextSink sink(object, sizeof object);
    put_object(*found, &sink);
    doctor.report(kind_of(*found),
                  {.object = object, .repair = repair_of(doctor, *found, can_repair)});
  }
}

void report_file(Doctor& doctor, Weakness kind, const char* repair, const char* detail = "") {
  doctor.report(kind, {.object = "file", .detail = detail, .repair = repair});
}

}  // namespace

void find_schema_faults(Doctor& doctor) {
  const Installed installed = find_installed(doctor);
  Attempt attempt(doctor);
  const Control control = look_at_known_control(attempt);
  const bool is_whole = was_sound(doctor, attempt) && installed == Installed::yes;
  if (installed == Installed::no) {
    return report_file(doctor, Weakness::not_installed, "SELECT fence_install()");
  }
  if (const Refusal& refusal = attempt.failure().refusal();
      refusal.reason == &reasons::unknown_format && refusal.number > file_format) {
    return report_file(doctor, Weakness::format_newer,
                       "-- load the version of Fence that wrote the file, or a newer one",
                       doctor.format("%lld", refusal.number));
  }
  if (installed == Installed::yes && !is_whole) {
    report_file(doctor, Weakness::control_row, restore);
  }
  report_differences(doctor, is_whole);
  if (is_whole && control.format < file_format) {
    report_file(doctor, Weakness::format_older, "SELECT fence_install()",
                doctor.format("%lld", control.format));
  }
  const int64_t least = doctor.connection()->min_generation;
  if (is_whole && judge_generation(control.generation, least) != nullptr) {
    report_file(doctor, Weakness::generation, "-- replace the file with its newest copy",
                doctor.format("%lld, but this connection requires at least %lld",
                              control.generation, least));
  }
}

}  // namespace fence
