// What fence_doctor says of rows of Fence's own tables that somebody else has changed: of
// protected tables and of namespaces. Whatever it prints must run.
#include "regress/sqlite/doctor_case.h"
#include "regress/sqlite/shard_calls.h"

namespace fence::test {
namespace {

const std::string restored = "-- restore the file from a backup";
const std::string protection =
    "|protection settings were modified outside Fence, so all writes are refused (check "
    "fence_protected before the repair)|";
const std::string rule =
    "|settings are corrupt or were modified outside Fence, so calls in this namespace are refused|";
const std::string by_id = ", 'n', '[\"id\"]')";

// jobs is protected; the file is backed up before the harm.
Treatment after_protecting(const Treatment& harm, const std::string& more = "") {
  return [=](Patient& patient) {
    ASSERT_OK(patient.db(),
              "CREATE TABLE jobs(id INTEGER PRIMARY KEY, what TEXT);"
              "SELECT fence_protect('jobs'" +
                  by_id + ";" + more);
    ASSERT_EQ(patient.rows(), Rows{});
    patient.back_up();
    harm(patient);
  };
}

std::string set(const std::string& change) {
  return "UPDATE fence_protected_v1 SET " + change + " WHERE relation = 'jobs'";
}
std::string unprotect(const std::string& table) {
  return "SELECT fence_unprotect('" + table + "')";
}
std::string protect(const std::string& table) {
  return "SELECT fence_protect('" + table + "'" + by_id;
}

DoctorCase changed(const std::string& name, const std::string& change, const std::string& repair) {
  return {Weakness::protection_row,
          "protection_row_with_" + name,
          after_protecting(edited(set(change))),
          {"error|table jobs" + protection + repair},
          {}};
}

// A row for each trigger and the index that jobs has left; repair: of all, else each is dropped.
Rows with_parts_of_jobs(Rows rows, const std::string& repair = "") {
  for (const std::string part : {"delete", "insert", "move", "number", "update", "noblob"}) {
    const bool index = part == "noblob";
    const std::string name = "fence_p_jobs_" + part;
    rows.push_back(std::string("warning|") + (index ? "index " : "trigger ") + name +
                   " on jobs|is a leftover Fence object that belongs to no protected table (a "
                   "leftover trigger refuses all writes)|" +
                   (repair.empty() ? std::string("DROP ") + (index ? "INDEX" : "TRIGGER") +
                                         " IF EXISTS main.\"" + name + "\""
                                   : repair));
  }
  return rows;
}

const DoctorCases values = {
    changed("columns_that_are_no_json", "key_columns = 'zz'", unprotect("jobs")),
    changed("a_column_that_is_none", "key_columns = '[\"gone\"]'", unprotect("jobs")),
    changed("a_column_twice", "key_columns = '[\"id\", \"ID\"]'", unprotect("jobs")),
    changed("no_column", "key_columns = '[ ]'", unprotect("jobs")),
    changed("another_column", "key_columns = '[\"what\"]'",
            "SELECT fence_protect('jobs', 'n', '[\"what\"]')"),
    changed("columns_and_a_key", "key = 'k'", unprotect("jobs")),
    changed("a_key_for_columns", "key_columns = '[]', key = 'k'",
            "SELECT fence_protect('jobs', 'n', '[]', 'k')"),
    changed("a_namespace_of_bytes", "namespace = x'00'", unprotect("jobs")),
    changed("shards_that_are_none", "authority = 'shard'", protect("jobs")),
    changed("any_authority", "authority = 'any'",
            "SELECT fence_protect('jobs', 'n', '[\"id\"]', NULL, 'any')"),
};

const DoctorCases names = {
    {Weakness::protection_row,
     "protection_row_of_a_table_that_is_none",
     after_protecting(edited(set("relation = 'T2'"))),
     with_parts_of_jobs({"error|table T2" + protection + unprotect("T2")}),
     {}},
    {Weakness::protection_row,
     "protection_row_of_a_table_of_fence",
     after_protecting(edited(set("relation = 'fence_meta_v1'"))),
     with_parts_of_jobs({"error|table fence_meta_v1" + protection + unprotect("fence_meta_v1")}),
     {}},
    {Weakness::protection_row,
     "protection_row_of_another_table",
     after_protecting(edited(set("relation = 'other'")), "CREATE TABLE other(id)"),
     with_parts_of_jobs({"error|table other" + protection + protect("other")}),
     {}},
    {Weakness::protection_row,
     "protection_row_of_another_protected_table",
     after_protecting(edited(set("relation = 'OTHER', namespace = 'm'")),
                      "CREATE TABLE other(id); SELECT fence_protect('other'" + by_id),
     with_parts_of_jobs({"error|table other" + protection + protect("other")}),
     {}},
    {Weakness::protection_row, "protection_row_of_bytes",
     after_protecting(edited(set("relation = x'00'"))),
     with_parts_of_jobs({"error|table" + protection + restored}, restored), restore},
    {Weakness::protection_row, "protection_row_of_no_utf8",
     after_protecting(edited(set("relation = CAST(x'6aff' AS TEXT)"))),
     with_parts_of_jobs({"error|table" + protection + restored}, restored), restore},
};

// The table has changed as well.
Treatment and_then(const std::string& sql, const std::string& change) {
  return [=](Patient& patient) {
    ASSERT_OK(patient.db(), sql);
    patient.edit(change);
  };
}
std::string elsewhere(const std::string& part, const std::string& on = "old",
                      const std::string& table = "jobs") {
  const bool index = part == "noblob";
  const std::string name = "fence_p_" + table + "_" + part;
  return std::string("error|") + (index ? "index " : "trigger ") + name + " on " + on +
         "|belongs to protected table " + table + " but is attached to another table|DROP " +
         (index ? "INDEX" : "TRIGGER") + " IF EXISTS main.\"" + name + "\"";
}

const DoctorCases tables = {
    {Weakness::protection_row,
     "protection_row_of_a_dropped_table",
     after_protecting(and_then("DROP TABLE jobs", set("namespace = 'm'"))),
     {"error|table jobs" + protection + unprotect("jobs")},
     {}},
    {Weakness::protection_row,
     "protection_row_of_a_renamed_table",
     after_protecting(and_then("ALTER TABLE jobs RENAME TO old", set("namespace = 'm'"))),
     {"error|table jobs" + protection + unprotect("jobs")},
     {}},
    {Weakness::protection_row,
     "protection_row_of_a_table_that_was_rebuilt",
     after_protecting(and_then("ALTER TABLE jobs RENAME TO old; CREATE TABLE jobs(id INTEGER "
                               "PRIMARY KEY)",
                               set("seal = randomblob(16)"))),
     {elsewhere("insert"), elsewhere("number"), elsewhere("update"), elsewhere("move"),
      elsewhere("delete"), elsewhere("noblob"), "error|table jobs" + protection + protect("jobs")},
     {}},
    {Weakness::protected_renamed,
     "protected_renamed_with_its_key",
     after_protecting(sql("ALTER TABLE jobs RENAME TO old; ALTER TABLE old RENAME id TO number")),
     {"error|table old|was named jobs when it was protected, so all writes are refused|" +
      unprotect("jobs")},
     {}},
    {Weakness::protected_key_dropped,
     "protected_rebuilt_without_its_key",
     after_protecting(sql("ALTER TABLE jobs RENAME TO old; CREATE TABLE jobs(number)")),
     {"error|table jobs|no longer has its key column id, so all writes are refused (after the "
      "repair, protect it by another key)|" +
      unprotect("jobs")},
     {}},
};

std::string missing(const std::string& part, const std::string& table) {
  const bool index = part == "noblob";
  return std::string("error|") + (index ? "index" : "trigger") + " fence_p_" + table + "_" + part +
         " on " + table +
         (index ? "|is missing or modified, so sqlite3_blob_open can bypass the triggers|"
                : "|is missing, so writes are not checked (review the rows written since)|") +
         protect(table);
}

// What a repair does must not be in the way of one behind it.
Rows swapped() {
  const char* parts[] = {"insert", "number", "update", "move", "delete", "noblob"};
  Rows rows;
  for (const std::string table : {"jobs", "other"}) {
    for (const char* part : parts) {
      rows.push_back(elsewhere(part, table == "jobs" ? "other" : "jobs", table));
    }
    for (const char* part : parts) rows.push_back(missing(part, table));
  }
  return rows;
}

const DoctorCases together = {
    {Weakness::protection_elsewhere,
     "protected_tables_swapped",
     after_protecting(
         sql("ALTER TABLE jobs RENAME TO old; ALTER TABLE other RENAME TO jobs;"
             "ALTER TABLE old RENAME TO other"),
         "CREATE TABLE other(id INTEGER PRIMARY KEY); SELECT fence_protect('other'" + by_id),
     swapped(),
     {}},
    {Weakness::protection_unregistered,
     "protection_missing_beside_one_left_over",
     after_protecting(plain("DROP TRIGGER fence_p_jobs_update;"
                            "CREATE TRIGGER fence_p_x BEFORE INSERT ON jobs BEGIN SELECT 1; END")),
     {missing("update", "jobs"),
      "warning|trigger fence_p_x on jobs|is a leftover Fence object that belongs to no protected "
      "table (a leftover trigger refuses all writes)|DROP TRIGGER IF EXISTS main.\"fence_p_x\""},
     {}},
};

DoctorCase ruled(const std::string& name, const std::string& harm, const Rows& more = {}) {
  Rows rows = {"error|namespace n" + rule + restored};
  rows.insert(rows.end(), more.begin(), more.end());
  return {Weakness::namespace_changed, "namespace_row_with_" + name,
          after_protecting(edited(harm), "SELECT fence_namespace_set('n', 'required', 0)"), rows,
          restore};
}

const std::string set_rule = "UPDATE fence_namespace_v1 SET ";

const DoctorCases namespaces = {
    ruled("another_mode", set_rule + "mode = 'unfenced'"),
    ruled("an_optional_mode", set_rule + "mode = 'optional'"),
    ruled("a_mode_that_is_none", set_rule + "mode = 'open'"),
    ruled("repeats", set_rule + "identical_repeat = 1"),
    ruled("another_floor", set_rule + "floor = 3"),
    ruled("a_floor_that_cannot_be", set_rule + "floor = -2"),
    ruled("another_seal", set_rule + "seal = randomblob(16)"),
    ruled("a_space_that_is_none", set_rule + "shard_space = 'zz'",
          {"error|namespace n|is bound to shard space zz, which does not exist, so its keys cannot "
           "be claimed|" +
           restored}),
    {Weakness::namespace_changed,
     "namespace_row_without_a_name",
     after_protecting(edited(set_rule + "namespace = x'00'"),
                      "SELECT fence_namespace_set('n', 'required', 0)"),
     {"error|namespace" + rule + restored},
     restore},
    {Weakness::namespace_changed,
     "namespace_row_of_somebody_else",
     after_protecting(edited("INSERT INTO fence_namespace_v1 VALUES ('n', 'unfenced', 0, NULL, -1, "
                             "zeroblob(16))")),
     {"error|namespace n" + rule + restored},
     restore},
    {Weakness::namespace_changed,
     "namespace_row_without_its_space",
     after_protecting(edited(set_rule + "shard_space = NULL"),
                      create_space(4) + ";" + register_executor(1) +
                          ";SELECT fence_namespace_set('m', 'required', 0, 's');"
                          "CREATE TABLE t(id TEXT PRIMARY KEY);"
                          "SELECT fence_protect('t', 'm', '[\"id\"]', NULL, 'shard')"),
     {"error|namespace m" + rule + restored},
     restore},
};

TEST(DoctorProtection, protecting_a_renamed_table_forgets_the_changed_row_of_its_old_name) {
  Patient patient;
  after_protecting(and_then("ALTER TABLE jobs RENAME TO old", set("key = 'k'")))(patient);
  EXPECT_OK(patient.db(), protect("old"));
  EXPECT_EQ(patient.db().rows("SELECT relation FROM fence_protected"), Rows{"old"});
  EXPECT_EQ(patient.rows(), Rows{});
}

}  // namespace
}  // namespace fence::test
