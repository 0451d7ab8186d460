// fence_verify(namespace, key): a file that Fence alone has written gives no row of
// severity error, and each kind of damage is named.
#include "regress/sqlite/verified_file.h"

namespace fence::test {
namespace {

const std::string foreign_entry = "was not written by the key's owner through Fence";
const std::string gap = "log has a gap at this idx that no trim explains";
const std::string falls =
    "epoch is below that of an earlier idx, and no out-of-order append explains it";

std::string of_record(const std::string& problem, const std::string& idx = "NULL") {
  return "error|record|" + problem + "|n|k|" + idx;
}
std::string info_entry(const std::string& problem, int idx) {
  return "info|entry|" + problem + "|n|k|" + std::to_string(idx);
}

class Verify : public VerifiedFile {
 protected:
  void expect(const std::string& sql, const Rows& rows) {
    EXPECT_EQ(found_after(sql), sorted(rows)) << sql;
  }
};

TEST_F(Verify, names_a_changed_entry) {
  const std::string set = "UPDATE fence_oplog_v1 SET ";
  expect(set + "payload = x'7a' WHERE key = 'k' AND idx = 3", {of_entry(entry_seal, 3)});
  expect(set + "payload = x'7a' WHERE key = 'k' AND idx = 6", {of_entry(entry_seal, 6)});
  expect(set + "payload = zeroblob(3000000) WHERE key = 'k' AND idx = 6",
         {of_entry(entry_seal, 6)});
  expect(set + "payload = x'' WHERE key = 'down' AND idx = 1", {of_entry(entry_seal, 1, "down")});
  expect(set + "epoch = 7 WHERE key = 'k' AND idx = 4",
         {of_entry(entry_seal, 4), of_entry("epoch is above the epoch of the ownership record", 4),
          of_entry(falls, 8),
          info_entry("epoch is below that of an earlier idx, which a later owner filled in", 6)});
  expect(set + "seal = randomblob(16) WHERE key = 'k' AND idx = 8",
         {of_entry(entry_seal, 8),
          "error|record|newest entry noted in the ownership record has been replaced|n|k|8"});
}

TEST_F(Verify, names_where_an_entry_was_taken_out) {
  const std::string from = "DELETE FROM fence_oplog_v1 WHERE key = 'k'";
  expect(from + " AND idx = 2", {of_entry(entry_seal, 3), info_entry(gap, 2)});
  expect(from + " AND idx = 3", {of_entry(entry_seal, 4), info_entry(gap, 3)});
  expect(from + " AND idx = 6",
         {of_record(
             "entries stored out of idx order do not match the checksum in the ownership record")});
  expect(from + " AND idx = 8",
         {of_record("log ends before the last idx noted in the ownership record", "8")});
  expect(
      from,
      {of_record("log ends before the last idx noted in the ownership record", "8"),
       of_record(
           "entries stored out of idx order do not match the checksum in the ownership record")});
  expect("UPDATE fence_oplog_v1 SET idx = 9 WHERE key = 'k' AND idx = 8",
         {of_record("newest entry noted in the ownership record is missing", "8"),
          of_entry(entry_seal, 9)});
}

TEST_F(Verify, names_an_entry_that_was_put_in) {
  const auto put_in = [](const std::string& key, int idx, const std::string& epoch = "epoch") {
    return "INSERT INTO fence_oplog_v1 SELECT namespace, '" + key + "', " + std::to_string(idx) +
           ", " + epoch +
           ", writer, payload, late, seal FROM fence_oplog_v1"
           " WHERE key = 'k' AND idx = 3";
  };
  expect(put_in("k", 9), {of_entry(entry_seal, 9), of_entry(foreign_entry, 9), of_entry(falls, 9)});
  expect(put_in("k", 9, "2"), {of_entry(entry_seal, 9), of_entry(foreign_entry, 9)});
  expect(put_in("k", 7, "2"), {of_entry(entry_seal, 7), of_entry(foreign_entry, 7)});
  expect(put_in("k", 1), {of_entry("idx is in the trimmed part of the log", 1)});
  expect(put_in("gone", 1), {of_entry("belongs to a deleted key", 1, "gone")});
  expect(put_in("none", 5), {of_entry("key has no ownership record", 5, "none")});
}

TEST_F(Verify, names_a_changed_record) {
  const auto set = [](const std::string& assignment) {
    return "UPDATE fence_meta_v1 SET " + assignment + " WHERE key = 'k'";
  };
  const std::string seal = of_record(own_seal);
  expect(set("epoch = 3"), {seal});
  expect(set("epoch = 1"), {seal, of_entry(foreign_entry, 2),
                            of_entry("epoch is above the epoch of the ownership record", 4)});
  expect(set("writer = randomblob(16)"), {seal, of_entry(foreign_entry, 4)});
  expect(set("trimmed = 3"),
         {seal, of_entry("idx is in the trimmed part of the log", 2), of_entry(entry_seal, 4)});
  expect(set("deleted_at = 5"), {seal, of_entry("belongs to a deleted key", 2),
                                 "error|value|belongs to a deleted key|n|k|NULL"});
  expect(set("epoch = -1"), {of_record("epoch is invalid"), seal,
                             of_entry("epoch is above the epoch of the ownership record", 2)});
  expect(set("epoch = -2"), {of_record("epoch is invalid")});
  expect(set("writer = x'00'"), {of_record("writer is invalid")});
  for (const char* mark :
       {"tail = -2", "tail_seal = x''", "trimmed = 'x'", "trim_seal = 1.5",
        "late_sum = zeroblob(17)", "reset_last = 'x'", "published = x'00'", "deleted_at = 'x'"}) {
    expect(set(mark), {of_record("stored log position or checksum is invalid")});
  }
  expect("DELETE FROM fence_meta_v1 WHERE key = 'k'",
         {of_entry("key has no ownership record", 2),
          "error|value|key has no ownership record|n|k|NULL"});
  expect("DELETE FROM fence_meta_v1 WHERE key = 'gone'", {});  // as a purge would leave it
}

TEST_F(Verify, names_a_changed_value_setting_and_namespace) {
  const auto of_value = [](const std::string& problem) {
    return Rows{"error|value|" + problem + "|n|k|NULL"};
  };
  const std::string content = "writer, value or checksum is invalid";
  expect("UPDATE fence_value_v1 SET value = x'00'", of_value(own_seal));
  expect("UPDATE fence_value_v1 SET name = 'other'", of_value(own_seal));
  expect("UPDATE fence_value_v1 SET epoch = epoch + 1", of_value(own_seal));
  expect("UPDATE fence_value_v1 SET epoch = -2", of_value("epoch is invalid"));
  expect("UPDATE fence_value_v1 SET epoch = -1", of_value(content));
  expect("UPDATE fence_value_v1 SET value = 'text'", of_value(content));
  expect("UPDATE fence_value_v1 SET seal = x''", of_value(content));
  expect("UPDATE fence_value_v1 SET name = ''", of_value("name is invalid"));
  const auto of_namespace = [](const std::string& problem) {
    return Rows{"error|namespace|" + problem + "|n|NULL|NULL"};
  };
  expect("UPDATE fence_namespace_v1 SET mode = 'open'", of_namespace("mode is invalid"));
  expect("UPDATE fence_namespace_v1 SET floor = -2", of_namespace("floor is invalid"));
  for (const char* change : {"shard_space = ''", "shard_space = x'73'"}) {
    expect(std::string("UPDATE fence_namespace_v1 SET ") + change,
           of_namespace("has an invalid column value"));
  }
  for (const char* change :
       {"mode = 'unfenced'", "floor = 7", "identical_repeat = 1", "shard_space = 's'"}) {
    expect(std::string("UPDATE fence_namespace_v1 SET ") + change, of_namespace(own_seal));
  }
  for (const char* row : {"'evict_after', 1", "'evict_after', 'x'", "'unknown', 1"}) {
    expect(std::string("INSERT INTO fence_setting_v1 VALUES (") + row + ")",
           {"error|setting|name or value is invalid|NULL|NULL|NULL"});
  }
}

TEST_F(Verify, names_a_changed_row_of_a_protected_table) {
  const std::string set = "UPDATE fence_protected_v1 SET ";
  const auto of_table = [](const std::string& problem, const std::string& ns = "n") {
    return Rows{"error|protected table|" + problem + "|" + ns + "|NULL|NULL"};
  };
  for (const char* change : {"namespace = 'other'", "key_columns = '[\"state\"]'",
                             "key_columns = '[]', key = 'all'", "relation = 'other'"}) {
    expect(set + change,
           of_table(own_seal, std::string(change).find("namespace") == 0 ? "other" : "n"));
  }
  expect(set + "seal = randomblob(16)", of_table(own_seal));
  for (const char* change : {"authority = 'nobody'", "subscriber = 'none'", "seal = x'00'",
                             "key = 'all'", "key_columns = x'00'", "relation = x'00'"}) {
    expect(set + change, of_table("has an invalid column value"));
  }
  expect(set + "namespace = ''", of_table("has an invalid column value", "NULL"));
  expect("ALTER TABLE fence_protected_v1 RENAME COLUMN seal TO mark",
         {"error|table fence_protected_v1|cannot be read as a Fence table|NULL|NULL|NULL",
          "error|table fence_protected_v1|has been modified|NULL|NULL|NULL",
          "error|trigger fence_protected_delete on fence_protected_v1|has been "
          "modified|NULL|NULL|NULL",
          "error|trigger fence_protected_insert on fence_protected_v1|has been "
          "modified|NULL|NULL|NULL",
          "error|trigger fence_protected_update on fence_protected_v1|has been "
          "modified|NULL|NULL|NULL"});
}

TEST_F(Verify, looks_at_the_protected_tables_of_a_namespace_only_where_it_is_asked_to) {
  edit(path, "UPDATE fence_protected_v1 SET seal = randomblob(16)");
  Database db(path, Setup::loaded);
  const std::string broken = "error|protected table|" + own_seal + "|n|NULL|NULL";
  EXPECT_EQ(findings(db), sorted({broken, healthy[0]}));
  EXPECT_EQ(findings(db, "'n'"), sorted({broken, healthy[0]}));
  EXPECT_EQ(findings(db, "'m'"), Rows{});
  EXPECT_EQ(findings(db, "'n', 'gone'"), Rows{});
}

TEST_F(Verify, names_a_changed_control_row) {
  const auto of_control = [](const std::string& problem) {
    return Rows{"error|control row|" + problem + "|NULL|NULL|NULL"};
  };
  expect("DELETE FROM fence_control_v1", of_control("is missing"));
  expect("INSERT INTO fence_control_v1 SELECT 2, format, seal_key, 0 FROM fence_control_v1",
         of_control("exists more than once"));
  expect("UPDATE fence_control_v1 SET format = 8",
         of_control("format is not supported by this version, so entries, values and checksums "
                    "were not checked"));
  expect("UPDATE fence_control_v1 SET seal_key = x'00'",
         of_control("checksum key is invalid, so checksums were not checked"));
  expect("UPDATE fence_control_v1 SET generation = -1", of_control("generation is invalid"));
}

TEST_F(Verify, compares_the_schema_with_what_fence_install_makes) {
  const auto row = [](const std::string& object, const std::string& problem,
                      const std::string& severity = "error") {
    return severity + "|" + object + "|" + problem + "|NULL|NULL|NULL";
  };
  const std::string misplaced =
      row("table fence",
          "precedes Fence's triggers in the schema (run SELECT fence_install() to recreate it)",
          "info");
  const std::string changed = "has been modified";
  expect("DROP TRIGGER fence_meta_insert",
         {row("trigger fence_meta_insert on fence_meta_v1", "is missing")});
  expect(
      "DROP TRIGGER fence_meta_insert; CREATE TRIGGER fence_meta_insert BEFORE INSERT ON"
      " fence_meta_v1 BEGIN SELECT 1; END",
      {row("trigger fence_meta_insert on fence_meta_v1", changed), misplaced});
  expect("CREATE TRIGGER mine BEFORE INSERT ON fence_oplog_v1 BEGIN SELECT 1; END",
         {row("trigger mine on fence_oplog_v1", "was not created by Fence")});
  expect("CREATE TRIGGER mine INSTEAD OF INSERT ON oplog_entries BEGIN SELECT 1; END",
         {row("trigger mine on oplog_entries", "was not created by Fence")});
  expect("CREATE INDEX mine ON fence_oplog_v1(epoch)",
         {row("index mine on fence_oplog_v1", "was not created by Fence", "info")});
  expect("DROP INDEX fence_oplog_noblob",
         {row("index fence_oplog_noblob on fence_oplog_v1", "is missing")});
  std::string letters;
  for (int i = 0; i < 60; ++i) {
    letters += i == 0 ? "aé" : "é";
  }
  expect(
      "CREATE TRIGGER " + letters + " BEFORE INSERT ON fence_oplog_v1 BEGIN SELECT 1; END",
      {row("trigger " + letters.substr(0, 99) + " on fence_oplog_v1", "was not created by Fence")});
  expect("DROP VIEW oplog_status", {row("view oplog_status", "is missing")});
  expect("DROP VIEW oplog_status; CREATE TABLE oplog_status(x)",
         {row("view oplog_status", "is missing"),
          row("table oplog_status", "hides the Fence object of the same name")});
  expect("CREATE TABLE fenced_append(x)",
         {row("table fenced_append", "hides the Fence object of the same name")});
  expect("ALTER TABLE fence_oplog_v1 ADD COLUMN more", {row("table fence_oplog_v1", changed)});
  expect("PRAGMA writable_schema = 1; DELETE FROM sqlite_schema WHERE name = 'fence'",
         {row("table fence", "is missing")});
  expect(
      "CREATE TABLE mine(x); CREATE TRIGGER mine_t AFTER INSERT ON mine BEGIN SELECT 1; END;"
      "CREATE INDEX mine_i ON mine(x); CREATE VIEW mine_v AS SELECT * FROM oplog_entries",
      {});
}

TEST_F(Verify, names_temp_objects_of_this_connection) {
  Database db(path, Setup::loaded);
  ASSERT_OK(db, "SELECT fence_config('defensive', 0)");
  ASSERT_OK(db,
            "CREATE TEMP TABLE oplog_status(x); CREATE TEMP TABLE mine(x);"
            "CREATE TEMP TABLE fence_refusals(x);"
            "CREATE TEMP TRIGGER swallow BEFORE INSERT ON main.fence_oplog_v1"
            " BEGIN SELECT RAISE(IGNORE); END;"
            "CREATE TEMP TRIGGER mine_t AFTER INSERT ON mine BEGIN SELECT 1; END");
  // Fence's own TEMP table is no finding.
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, append("k", 1, w1, 20, "late"), "ZF001", auth);
  ASSERT_OK(db, "ROLLBACK; BEGIN");
  EXPECT_OK(db, append("k", 2, w2, 8, "eight"));
  ASSERT_OK(db, "COMMIT");
  ASSERT_EQ(db.value("SELECT count(*) FROM temp.sqlite_schema WHERE name = 'fence_transaction'"),
            "1");
  EXPECT_EQ(
      errors(db),
      (Rows{
          "error|table temp.fence_refusals|hides the Fence object of the same name|NULL|NULL|NULL",
          "error|table temp.oplog_status|hides the Fence object of the same name|NULL|NULL|NULL",
          "error|trigger temp.swallow on fence_oplog_v1|was not created by Fence|NULL|NULL|NULL"}));
}

TEST_F(Verify, answers_of_a_file_without_fence) {
  Database db(":memory:", Setup::loaded);
  EXPECT_EQ(findings(db), Rows{"error|file|Fence is not installed in this file|NULL|NULL|NULL"});
}

// Where a table is no more Fence's, the others are looked at all the same.
TEST_F(Verify, goes_on_without_a_table) {
  const Rows found =
      found_after("DROP TABLE fence_meta_v1; UPDATE fence_value_v1 SET value = x'00'");
  EXPECT_EQ(std::count(found.begin(), found.end(),
                       "error|table fence_meta_v1|cannot be read as a Fence table|NULL|NULL|NULL"),
            1);
  EXPECT_EQ(std::count(found.begin(), found.end(), "error|value|" + own_seal + "|n|k|NULL"), 1);
  for (const std::string& row : found) {
    EXPECT_EQ(row.find("no ownership record"), std::string::npos) << row;
  }
  for (const char* table : {"fence_oplog_v1", "fence_value_v1", "fence_control_v1",
                            "fence_setting_v1", "fence_namespace_v1"}) {
    const std::string row =
        std::string("error|table ") + table + "|cannot be read as a Fence table|NULL|NULL|NULL";
    const Rows without = found_after(std::string("DROP TABLE ") + table);
    EXPECT_EQ(std::count(without.begin(), without.end(), row), 1) << table;
    for (const std::string& other : without) {
      EXPECT_EQ(other.find("|record|"), std::string::npos) << table << ": " << other;
    }
  }
}

TEST_F(Verify, names_where_a_table_and_its_index_do_not_agree) {
  struct Change {
    const char* table;
    const char* change;
    std::string row;
  };
  const std::string differ = "table and index do not match";
  for (const Change& one :
       {Change{"fence_meta_v1", "key = 'j' WHERE key = 'k'", of_record(differ)},
        Change{"fence_meta_v1", "key = NULL WHERE key = 'k'", of_record(differ)},
        Change{"fence_oplog_v1", "key = 'j' WHERE key = 'k' AND idx = 4", of_entry(differ, 4)},
        Change{"fence_oplog_v1", "namespace = 5 WHERE key = 'k' AND idx = 4", of_entry(differ, 4)},
        Change{"fence_oplog_v1", "idx = 5 WHERE key = 'k' AND idx = 4", of_entry(differ, 5)},
        Change{"fence_value_v1", "key = 'j'", "error|value|" + differ + "|n|k|NULL"},
        Change{"fence_value_v1", "name = 'j'", "error|value|" + differ + "|n|k|NULL"},
        Change{"fence_namespace_v1", "namespace = 'j'",
               "error|namespace|" + differ + "|n|NULL|NULL"}}) {
    const std::string copy = directory.file("copy.db");
    std::filesystem::copy_file(path, copy, std::filesystem::copy_options::overwrite_existing);
    edit_past_the_index(copy, one.table, one.change);
    const Rows found = findings(copy);
    EXPECT_EQ(std::count(found.begin(), found.end(), one.row), 1) << one.change;
  }
}

TEST_F(Verify, names_a_name_that_cannot_be) {
  const std::string bad = "name is invalid";
  expect("UPDATE fence_meta_v1 SET key = x'00' WHERE key = 'gone'",
         {"error|record|" + bad + "|n|NULL|NULL"});
  expect("UPDATE fence_oplog_v1 SET namespace = '' WHERE key = 'down' AND idx = 2",
         {"error|entry|" + bad + "|NULL|down|2"});
  expect("UPDATE fence_value_v1 SET key = CAST(x'ff' AS TEXT)",
         {"error|value|" + bad + "|n|NULL|NULL"});
  expect("UPDATE fence_namespace_v1 SET namespace = x'00'",
         {"error|namespace|" + bad + "|NULL|NULL|NULL"});
}

// A table without its primary key takes the same row twice.
TEST_F(Verify, names_what_stands_there_twice) {
  const auto twice = [this](const std::string& table) {
    return found_after("CREATE TABLE kept AS SELECT * FROM " + table + "; DROP TABLE " + table +
                       "; CREATE TABLE " + table +
                       " AS SELECT * FROM kept UNION ALL SELECT * FROM kept WHERE key = 'k'");
  };
  const auto has = [](const Rows& found, const std::string& row) {
    return std::count(found.begin(), found.end(), row) == 1;
  };
  EXPECT_TRUE(has(twice("fence_meta_v1"), of_record("key has more than one ownership record")));
  EXPECT_TRUE(has(twice("fence_oplog_v1"), of_entry("idx is stored more than once", 2)));
}

}  // namespace
}  // namespace fence::test
