// What fence_doctor says of a file and of Fence's own objects in it.
#include <fstream>

#include "regress/sqlite/doctor_case.h"

namespace fence::test {
namespace {

const std::string repair = "|SELECT fence_repair()";
const std::string unchecked =
    ", so some writes are not checked (run fence_verify after the repair)";
const std::string from_backup = "|-- restore the file from a backup";
const std::string ignore_all = " BEGIN SELECT RAISE(IGNORE); END";

// A script as the library holds it: without the names of the layers.
std::string script_of(const std::string& name) {
  std::ifstream file("migrations/sqlite/" + name);
  std::string text;
  for (std::string line; std::getline(file, line);) {
    text += line.substr(0, line.find(" -- layer: ")) + "\n";
  }
  return text;
}

Treatment new_file(const std::string& name, const std::string& script) {
  return [name, script](Patient& patient) {
    patient.close();
    patient.path = patient.directory.file(name);
    patient.plain("PRAGMA journal_mode = WAL;" + script);
    patient.reopen();
  };
}

// As an earlier version of Fence made it.
void make_format_1(Patient& patient) {
  const std::string script = script_of("format-1.sql");
  const size_t triggers = script.find("CREATE TRIGGER");
  new_file("format1.db", script.substr(0, triggers) +
                             "INSERT INTO fence_control_v1 VALUES (1, 1, randomblob(16), 0);" +
                             script.substr(triggers))(patient);
  ASSERT_EQ(patient.db().value("SELECT fence_repair()"), "1") << "the marker";
}

// Newer versions of SQLite read no schema with a trigger on a shadow table behind the marker
// while DEFENSIVE is on: such a file is looked at on a new connection, where loading leaves it off.
const std::string withheld =
    "warning|connection|DEFENSIVE mode is off, so only triggers protect Fence's tables|SELECT "
    "fence_repair()";
Treatment seen_anew(const Treatment& harm) {
  return [harm](Patient& patient) {
    harm(patient);
    patient.reopen();
  };
}

// The object of that name goes to the end of the schema, as it is.
Treatment made_again(const std::string& type, const std::string& name) {
  return [type, name](Patient& patient) {
    Database stranger(patient.path, Setup::plain);
    const std::string text =
        stranger.value("SELECT sql FROM sqlite_schema WHERE name = " + quoted(name));
    ASSERT_OK(stranger, "DROP " + type + " " + name + ";" + text);
  };
}

// The generation rises once more after the copy that takes the file's place.
void put_an_older_copy_there(Patient& patient) {
  const std::string newest = patient.directory.file("newest.db");
  ASSERT_OK(patient.db(), "SELECT fence_anchor()");
  patient.back_up();
  ASSERT_OK(patient.db(), "SELECT fence_anchor(); VACUUM INTO " + quoted(newest));
  patient.restore();
  ASSERT_OK(patient.db(), "SELECT fence_config('min_generation', 2)");
  patient.backup = newest;
}

const DoctorCases whole = {
    {Weakness::not_installed,
     "not_installed",
     new_file("bare.db", "CREATE TABLE t(x)"),
     {"error|file|Fence is not installed in this file|SELECT fence_install()"},
     {}},
    {Weakness::control_row,
     "format_unknown",
     backed_up(edited("UPDATE fence_control_v1 SET format = 'x'")),
     {"error|file|control row is corrupt or was modified outside Fence, so all calls are refused" +
      from_backup},
     restore},
    {Weakness::control_row,
     "format_below_the_first",
     backed_up(edited("UPDATE fence_control_v1 SET format = 0")),
     {"error|file|control row is corrupt or was modified outside Fence, so all calls are refused" +
      from_backup},
     restore},
    {Weakness::control_row,
     "control_row_missing",
     backed_up(edited("DELETE FROM fence_control_v1")),
     {"error|file|control row is corrupt or was modified outside Fence, so all calls are refused" +
      from_backup},
     restore},
    {Weakness::control_row,
     "seal_key_changed",
     backed_up(edited("UPDATE fence_control_v1 SET seal_key = x'00'")),
     {"error|file|control row is corrupt or was modified outside Fence, so all calls are refused" +
      from_backup},
     restore},
    {Weakness::format_older,
     "format_older",
     make_format_1,
     {"error|file|has the older Fence format 1, so calls are refused until it is upgraded (first "
      "stop the programs that use the file, and back it up)|SELECT fence_install()"},
     {}},
    {Weakness::format_newer,
     "format_newer",
     edited("UPDATE fence_control_v1 SET format = 8; DROP VIEW oplog_status"),
     {"error|file|has the newer Fence format 8, so all calls are refused|-- load the version of "
      "Fence that wrote the file, or a newer one"},
     // As nearly as this version can do it.
     [](Patient& patient) {
       patient.edit("UPDATE fence_control_v1 SET format = 7");
       ASSERT_OK(patient.db(), "SELECT fence_repair()");
     }},
    {Weakness::generation,
     "older_copy",
     put_an_older_copy_there,
     {"error|file|is an outdated copy at generation 1, but this connection requires at least 2|-- "
      "replace "
      "the file with its newest copy"},
     restore},
};

const DoctorCases objects = {
    {Weakness::own_table_missing,
     "table_missing",
     backed_up(plain("DROP TABLE fence_setting_v1")),
     {"error|table fence_setting_v1|is missing" + from_backup,
      "error|index sqlite_autoindex_fence_setting_v1_1 on fence_setting_v1|is missing" +
          from_backup,
      "error|index fence_setting_noblob on fence_setting_v1|is missing" + from_backup,
      "error|trigger fence_setting_insert on fence_setting_v1|is missing" + unchecked + from_backup,
      "error|trigger fence_setting_update on fence_setting_v1|is missing" + unchecked + from_backup,
      "error|trigger fence_setting_delete on fence_setting_v1|is missing" + unchecked +
          from_backup},
     restore},
    {Weakness::own_table_changed,
     "table_changed",
     backed_up(plain("ALTER TABLE fence_setting_v1 ADD COLUMN more")),
     {"error|table fence_setting_v1|has been modified" + from_backup},
     restore},
    {Weakness::own_trigger_missing,
     "trigger_missing",
     plain("DROP TRIGGER fence_oplog_insert; DROP TRIGGER fence_meta_update"),
     {"error|trigger fence_oplog_insert on fence_oplog_v1|is missing" + unchecked + repair,
      "error|trigger fence_meta_update on fence_meta_v1|is missing" + unchecked + repair},
     {}},
    {Weakness::own_trigger_changed,
     "trigger_changed",
     seen_anew(
         plain("DROP TRIGGER fence_oplog_insert; CREATE TRIGGER fence_oplog_insert BEFORE INSERT ON"
               " fence_oplog_v1 BEGIN SELECT 1; END")),
     {withheld,
      "error|trigger fence_oplog_insert on fence_oplog_v1|has been modified, so some writes are "
      "not checked (run fence_verify after the repair)" +
          repair,
      "info|table fence|precedes Fence's triggers in the schema, as it does after a dump is "
      "restored" +
          repair},
     {}},
    {Weakness::own_trigger_foreign,
     "trigger_foreign",
     seen_anew(
         plain("CREATE TRIGGER \"a \"\"b\"\"\" BEFORE INSERT ON fence_oplog_v1" + ignore_all)),
     {withheld,
      "error|trigger a \"b\" on fence_oplog_v1|was not created by Fence|DROP TRIGGER main.\"a "
      "\"\"b\"\"\""},
     {}},
    {Weakness::own_trigger_foreign,
     "trigger_foreign_temp",
     sql("SELECT fence_config('defensive', 0);"
         "CREATE TEMP TRIGGER t BEFORE INSERT ON main.fence_oplog_v1" +
         ignore_all + ";SELECT fence_config('defensive', 1)"),
     {"error|trigger temp.t on fence_oplog_v1|was not created by Fence|DROP TRIGGER temp.\"t\""},
     {}},
    {Weakness::own_trigger_foreign,
     "trigger_foreign_on_a_view",
     plain("CREATE TRIGGER t INSTEAD OF INSERT ON oplog_status BEGIN SELECT 1; END"),
     {"error|trigger t on oplog_status|was not created by Fence|DROP TRIGGER main.\"t\""},
     {}},
    {Weakness::own_index_missing,
     "index_missing",
     plain("DROP INDEX fence_oplog_noblob; DROP INDEX fence_meta_deleted"),
     {"error|index fence_meta_deleted on fence_meta_v1|is missing" + repair,
      "error|index fence_oplog_noblob on fence_oplog_v1|is missing" + repair},
     {}},
    {Weakness::own_index_changed,
     "index_changed",
     plain("DROP INDEX fence_oplog_noblob; CREATE INDEX fence_oplog_noblob ON fence_oplog_v1(idx)"),
     {"error|index fence_oplog_noblob on fence_oplog_v1|has been modified" + repair},
     {}},
    {Weakness::own_index_foreign,
     "index_foreign",
     plain("CREATE INDEX mine ON fence_oplog_v1(epoch)"),
     {"info|index mine on fence_oplog_v1|was not created by Fence (keep it if you added it)|DROP "
      "INDEX main.\"mine\""},
     {}},
    {Weakness::own_view_missing,
     "view_missing",
     plain("DROP VIEW oplog_status"),
     {"warning|view oplog_status|is missing" + repair},
     {}},
    {Weakness::own_view_changed,
     "view_changed",
     plain("DROP VIEW fenced_values; CREATE VIEW fenced_values AS SELECT 1 AS namespace"),
     {"warning|view fenced_values|has been modified and may return wrong results" + repair},
     {}},
    {Weakness::own_name_hidden,
     "name_hidden_by_a_table",
     plain("CREATE TABLE fenced_append(x)"),
     {"error|table fenced_append|hides the Fence object of the same name|ALTER TABLE "
      "main.\"fenced_append\" RENAME TO \"fenced_append_renamed\""},
     {}},
    {Weakness::own_name_hidden,
     "name_hidden_by_a_temp_table",
     sql("CREATE TEMP TABLE fence_oplog_v1(x)"),
     {"error|table temp.fence_oplog_v1|hides the Fence object of the same name|ALTER TABLE "
      "temp.\"fence_oplog_v1\" RENAME TO \"fence_oplog_v1_renamed\""},
     {}},
    {Weakness::own_name_hidden,
     "name_hidden_by_a_temp_view",
     sql("CREATE TEMP VIEW oplog_read AS SELECT 1 AS idx"),
     {"error|view temp.oplog_read|hides the Fence object of the same name|DROP VIEW "
      "temp.\"oplog_read\""},
     {}},
    {Weakness::own_name_hidden,
     "name_of_a_view_taken",
     plain("DROP VIEW oplog_status; CREATE TABLE oplog_status(mine)"),
     {"error|table oplog_status|hides the Fence object of the same name|ALTER TABLE "
      "main.\"oplog_status\" RENAME TO \"oplog_status_renamed\"",
      "warning|view oplog_status|is missing" + repair},
     {}},
};

const DoctorCases marker = {
    {Weakness::marker_missing,
     "marker_missing",
     edited("PRAGMA writable_schema = 1; DELETE FROM sqlite_schema WHERE name = 'fence'; PRAGMA "
            "writable_schema = RESET"),
     {"error|table fence|is missing, so DEFENSIVE mode does not protect Fence's tables" + repair},
     {}},
    {Weakness::marker_changed,
     "marker_changed",
     edited("PRAGMA writable_schema = 1; UPDATE sqlite_schema SET sql = 'CREATE VIRTUAL TABLE "
            "fence USING fence(x)' WHERE name = 'fence'; PRAGMA writable_schema = RESET"),
     {"error|table fence|has been modified, so DEFENSIVE mode does not protect Fence's tables" +
      repair},
     {}},
    {Weakness::marker_changed,
     "marker_name_taken",
     edited("PRAGMA writable_schema = 1; DELETE FROM sqlite_schema WHERE name = 'fence'; PRAGMA "
            "writable_schema = RESET; CREATE TABLE fence(mine)"),
     {"error|table fence|has been modified, so DEFENSIVE mode does not protect Fence's "
      "tables|ALTER TABLE main.\"fence\" RENAME TO \"fence_renamed\"; SELECT fence_repair()"},
     {}},
    {Weakness::marker_misplaced,
     "marker_misplaced",
     seen_anew(made_again("TRIGGER", "fence_oplog_insert")),
     {withheld,
      "info|table fence|precedes Fence's triggers in the schema, as it does after a dump is "
      "restored" +
          repair},
     {}},
};

const DoctorCases namespaces = {
    {Weakness::mode_optional,
     "mode_optional",
     sql(set_mode("optional", ", 1")),
     {"info|namespace n|is in mode optional, so writes without an epoch are accepted, even from a "
      "superseded owner (repair once every program claims its keys)|SELECT "
      "fence_namespace_set('n', 'required', 1)"},
     {}},
    {Weakness::mode_unfenced,
     "mode_unfenced",
     sql("SELECT fence_namespace_set('it''s', 'unfenced')"),
     {"info|namespace it's|is in mode unfenced, so all writes are accepted, even from a superseded "
      "owner|SELECT fence_namespace_set('it''s', 'required', 0)"},
     {}},
};

}  // namespace
}  // namespace fence::test
