// What fence_doctor says of protected tables.
#include "regress/sqlite/doctor_case.h"

namespace fence::test {
namespace {

const std::string by_id = ", 'n', '[\"id\"]')";
const std::string protect_jobs = "SELECT fence_protect('jobs'" + by_id;
const std::string protect_accounts = "SELECT fence_protect('accounts'" + by_id;
const std::string missing =
    "|is missing, so writes are not checked (review the rows written since)|";
const std::string changed =
    "|has been modified, so some writes are not checked (review the rows written since)|";
const std::string uncovered =
    "|does not cover every unique index of the table, so REPLACE can delete other owners' rows "
    "unchecked|";
const std::string blob = "|is missing or modified, so sqlite3_blob_open can bypass the triggers|";
const std::string left_over =
    "|is a leftover Fence object that belongs to no protected table (a leftover trigger refuses "
    "all writes)|";
const std::string foreign =
    "|is a user trigger on a protected table and can change or skip writes (changed rows are still "
    "checked)|";
const std::string row_broken =
    "|protection settings were modified outside Fence, so all writes are refused (check "
    "fence_protected before the repair)|";
const std::string nothing = " BEGIN SELECT 1; END";

// Two protected tables, of which the first has no other unique index than its key.
Treatment after_protecting(const Treatment& harm) {
  return [harm](Patient& patient) {
    ASSERT_OK(patient.db(),
              "CREATE TABLE jobs(id INTEGER PRIMARY KEY, what TEXT);"
              "CREATE TABLE accounts(id TEXT PRIMARY KEY, email TEXT UNIQUE, name TEXT);" +
                  protect_jobs + ";" + protect_accounts);
    ASSERT_EQ(patient.rows(), Rows{});
    harm(patient);
  };
}

std::string part(const std::string& name, const std::string& table = "jobs") {
  return "fence_p_" + table + "_" + name + " on " + table;
}
std::string elsewhere(const std::string& type, const std::string& name) {
  const std::string verb = type == "index" ? "INDEX" : "TRIGGER";
  return "error|" + type + " fence_p_jobs_" + name +
         " on old|belongs to protected table jobs but is attached to another table|DROP " + verb +
         " IF EXISTS main.\"fence_p_jobs_" + name + "\"";
}
std::string orphan(const std::string& type, const std::string& name) {
  const std::string verb = type == "index" ? "INDEX" : "TRIGGER";
  return "warning|" + type + " " + part(name) + left_over + "DROP " + verb +
         " IF EXISTS main.\"fence_p_jobs_" + name + "\"";
}

const DoctorCases registry = {
    {Weakness::protection_row,
     "protection_row_changed",
     after_protecting(edited("UPDATE fence_protected_v1 SET namespace = 'm' WHERE relation = "
                             "'jobs'")),
     {"error|table jobs" + row_broken + "SELECT fence_protect('jobs', 'm', '[\"id\"]')"},
     {}},
    {Weakness::protection_row,
     "protection_row_impossible",
     after_protecting(edited("UPDATE fence_protected_v1 SET authority = 'x' WHERE relation = "
                             "'jobs'")),
     {"error|table jobs" + row_broken + "SELECT fence_unprotect('jobs')"},
     {}},
    {Weakness::protection_unregistered,
     "protection_row_taken_out",
     after_protecting(edited("DELETE FROM fence_protected_v1 WHERE relation = 'jobs'")),
     {orphan("trigger", "delete"), orphan("trigger", "insert"), orphan("trigger", "move"),
      orphan("trigger", "number"), orphan("trigger", "update"), orphan("index", "noblob")},
     {}},
    {Weakness::protected_unfenced,
     "protected_unfenced",
     sql("CREATE TABLE leader(x); SELECT fence_protect('leader', 'm', '[]', 'it''s');"
         "SELECT fence_namespace_set('m', 'unfenced', 1)"),
     {"error|table leader|is protected under namespace m, which is in mode unfenced, so its keys "
      "cannot be asserted|SELECT fence_namespace_set('m', 'required', 1)",
      "info|namespace m|is in mode unfenced, so all writes are accepted, even from a superseded "
      "owner|SELECT fence_namespace_set('m', 'required', 1)"},
     {}},
};

const DoctorCases tables = {
    {Weakness::protected_gone,
     "protected_gone",
     after_protecting(plain("DROP TABLE jobs")),
     {"error|table jobs|is registered as protected but no longer exists|SELECT "
      "fence_unprotect('jobs')"},
     {}},
    {Weakness::protected_renamed,
     "protected_renamed",
     after_protecting(sql("ALTER TABLE jobs RENAME TO \"my jobs\"")),
     {"error|table my jobs|was named jobs when it was protected, so all writes are refused|SELECT "
      "fence_protect('my jobs'" +
      by_id},
     {}},
    {Weakness::protected_key_dropped,
     "protected_key_renamed",
     after_protecting(sql("ALTER TABLE jobs RENAME COLUMN id TO number")),
     {"error|table jobs|no longer has its key column id, so all writes are refused (after the "
      "repair, protect it by another key)|SELECT fence_unprotect('jobs')"},
     {}},
    {Weakness::protected_shape,
     "protected_with_a_partial_unique_index",
     after_protecting(plain("CREATE UNIQUE INDEX u ON accounts(name) WHERE name <> ''")),
     {"error|table accounts|can no longer be protected, so all writes are refused: its partial "
      "unique index \"u\" lets REPLACE delete rows unchecked|DROP INDEX main.\"u\""},
     {}},
    {Weakness::protected_shape,
     "protected_became_a_view",
     after_protecting(plain("DROP TABLE jobs; CREATE VIEW jobs AS SELECT 1 AS id")),
     {"error|table jobs|can no longer be protected, so all writes are refused: it is a view|SELECT "
      "fence_unprotect('jobs')"},
     {}},
    {Weakness::protection_elsewhere,
     "protected_rebuilt_beside_the_old_one",
     after_protecting(sql("ALTER TABLE jobs RENAME TO old;"
                          "CREATE TABLE jobs(id INTEGER PRIMARY KEY, what TEXT)")),
     {elsewhere("trigger", "insert"), elsewhere("trigger", "number"),
      elsewhere("trigger", "update"), elsewhere("trigger", "move"), elsewhere("trigger", "delete"),
      elsewhere("index", "noblob"), "error|trigger " + part("insert") + missing + protect_jobs,
      "error|trigger " + part("number") + missing + protect_jobs,
      "error|trigger " + part("update") + missing + protect_jobs,
      "error|trigger " + part("move") + missing + protect_jobs,
      "error|trigger " + part("delete") + missing + protect_jobs,
      "error|index " + part("noblob") + blob + protect_jobs},
     {}},
};

const std::string own_columns = R"(SELECT fence_protect_columns('accounts', '["name", "email"]');)";

const DoctorCases settings = {
    {Weakness::protected_warns,
     "protected_in_mode_warn",
     after_protecting(sql("SELECT fence_protect_mode('jobs', 'warn')")),
     {"warning|table jobs|is in mode warn, so writes without an assertion are accepted (repair "
      "once warned_at in fence_protected_settings stops moving)|SELECT fence_protect_mode('jobs', "
      "'refuse')"},
     {}},
    {Weakness::protected_column_missing,
     "protected_column_renamed",
     after_protecting(sql(own_columns + "ALTER TABLE accounts RENAME COLUMN name TO title")),
     {"error|table accounts|has lost the owner's column name, so every UPDATE needs an assertion "
      "(the repair lists all columns; better, correct the list)|SELECT "
      "fence_protect_columns('accounts', NULL, 'owner')"},
     {}},
    {Weakness::protected_key_constant,
     "protected_by_the_name_of_a_column",
     after_protecting(sql("SELECT fence_protect('jobs', 'n', '[]', 'id')")),
     {"info|table jobs|has one constant key for all rows, which equals the name of its column id "
      "(the repair takes each row's key from that column)|" +
      protect_jobs},
     {}},
    {Weakness::protected_replaces,
     "protected_with_a_replace_that_cannot_be_checked",
     sql("CREATE TABLE item(id, list, pos, UNIQUE (list, pos) ON CONFLICT REPLACE);"
         "CREATE TRIGGER moves BEFORE UPDATE ON item BEGIN UPDATE item SET pos = pos + 1; END;"
         "SELECT fence_protect('item'" +
         by_id),
     {"warning|table item|has a REPLACE in its definition or in a trigger, and a BEFORE UPDATE "
      "trigger that changes a column of a multi-column unique index, so statements that can fire "
      "that trigger are refused|-- make it an AFTER trigger, or remove the REPLACE",
      "info|trigger moves on item" + foreign + "DROP TRIGGER main.\"moves\""},
     sql("DROP TRIGGER moves;"
         "CREATE TRIGGER moves AFTER UPDATE ON item BEGIN UPDATE item SET pos = pos + 1; END")},
    {Weakness::protection_columns,
     "protection_of_columns_missing",
     after_protecting(sql(own_columns + "DROP TRIGGER fence_p_accounts_columns")),
     {"error|trigger " + part("columns", "accounts") +
      "|is missing or out of date, so every UPDATE needs an assertion|" + protect_accounts},
     {}},
};

const DoctorCases parts = {
    {Weakness::protection_missing,
     "protection_missing",
     after_protecting(plain("DROP TRIGGER fence_p_jobs_update; DROP TRIGGER fence_p_jobs_delete")),
     {"error|trigger " + part("update") + missing + protect_jobs,
      "error|trigger " + part("delete") + missing + protect_jobs},
     {}},
    {Weakness::protection_changed,
     "protection_changed",
     after_protecting(plain("DROP TRIGGER fence_p_jobs_update;"
                            "CREATE TRIGGER fence_p_jobs_update BEFORE UPDATE ON jobs" +
                            nothing)),
     {"error|trigger " + part("update") + changed + protect_jobs},
     {}},
    {Weakness::protection_uncovered,
     "protection_of_the_first_unique_index",
     after_protecting(plain("CREATE UNIQUE INDEX u ON jobs(what)")),
     {"error|trigger " + part("replace") + uncovered + protect_jobs,
      "error|trigger " + part("displace") + uncovered + protect_jobs},
     {}},
    {Weakness::protection_uncovered,
     "protection_of_one_more_unique_index",
     after_protecting(plain("CREATE UNIQUE INDEX u ON accounts(name)")),
     {"error|trigger " + part("replace", "accounts") + uncovered + protect_accounts,
      "error|trigger " + part("displace", "accounts") + uncovered + protect_accounts},
     {}},
    {Weakness::protection_blob_index,
     "protection_blob_index",
     after_protecting(plain("DROP INDEX fence_p_jobs_noblob")),
     {"error|index " + part("noblob") + blob + protect_jobs},
     {}},
    {Weakness::protection_unregistered,
     "protection_left_over",
     after_protecting(plain("CREATE TABLE t(x); CREATE INDEX fence_p_t_noblob ON t(x);"
                            "CREATE TRIGGER fence_p_other BEFORE INSERT ON jobs" +
                            nothing)),
     {"warning|trigger fence_p_other on jobs" + left_over +
          "DROP TRIGGER IF EXISTS main.\"fence_p_other\"",
      "warning|index fence_p_t_noblob on t" + left_over +
          "DROP INDEX IF EXISTS main.\"fence_p_t_noblob\""},
     {}},
    {Weakness::foreign_trigger,
     "protected_with_a_trigger_of_the_application",
     after_protecting(sql("CREATE TRIGGER mine BEFORE INSERT ON jobs" + nothing)),
     {"info|trigger mine on jobs" + foreign + "DROP TRIGGER main.\"mine\""},
     {}},
    {Weakness::foreign_trigger,
     "protected_with_a_temp_trigger",
     after_protecting(sql("CREATE TEMP TRIGGER mine BEFORE INSERT ON main.jobs" + nothing)),
     {"info|trigger temp.mine on jobs" + foreign + "DROP TRIGGER temp.\"mine\""},
     {}},
};

}  // namespace
}  // namespace fence::test
