// What somebody has done to a file of format 1 is to be seen after its upgrade as before: an
// upgrade that made good what was wrong would hide it.
#include "regress/sqlite/old_file.h"

namespace fence::test {
namespace {

const char upgrade[] = "SELECT fence_install()";

// Names of Fence's objects of a type in such a file.
Rows names_of(const std::string& type) {
  Database db("regress/sqlite/fixtures/format-1.db", Setup::plain);
  return db.rows(
      "SELECT name FROM sqlite_schema WHERE type = " + quoted(type) +
      " AND tbl_name NOT GLOB 'account*' AND name NOT GLOB 'sqlite_*' AND name <> 'fence'"
      " ORDER BY name");
}

class TamperedUpgrade : public OldFile {
 protected:
  // The doctor's findings, because fence_verify refuses a file before its upgrade.
  Rows found() {
    Database db(path, Setup::loaded);
    return db.rows(
        "SELECT object, problem FROM fence_doctor WHERE (severity = 'error' OR object GLOB 'view "
        "*')"
        " AND problem NOT GLOB 'has the older Fence format*' ORDER BY 1, 2");
  }

  // A fresh copy, changed without the extension; then the upgrade is tried.
  Result upgrade_after(const std::string& change) {
    copy_of_old_file(path);
    {
      Database vandal(path, Setup::plain);
      EXPECT_OK(vandal, change);
    }
    before = found();
    EXPECT_NE(before, Rows()) << change;
    schema = schema_of(path);
    rows = old_rows(path);
    Database db(path, Setup::loaded);
    const Result result = db.exec(upgrade);
    EXPECT_TRUE(db.autocommit());
    return result;
  }
  // On purpose, and not by the way, it may be mended.
  void expect_upgraded_after_repair() {
    Database db(path, Setup::loaded);
    EXPECT_EQ(db.value("SELECT fence_repair()"), "1");
    EXPECT_EQ(db.value(upgrade), "7");
    EXPECT_EQ(findings(db), old_findings);
  }
  void expect_unchanged() {
    EXPECT_EQ(schema_of(path), schema);
    EXPECT_EQ(old_rows(path), rows);
    EXPECT_EQ(found(), before);
  }

  Rows before;
  Rows schema;
  Rows rows;
};

bool is_replaced_by_upgrade(const std::string& name) {
  return name == "fence_control_update" || name == "fence_meta_update";
}

// An object that is gone stays gone, whatever it is.
TEST_F(TamperedUpgrade, makes_up_for_nothing_that_is_missing) {
  size_t count = 0;
  for (const std::string type : {"trigger", "index", "view"}) {
    for (const std::string& name : names_of(type)) {
      SCOPED_TRACE(name);
      ++count;
      const Result result = upgrade_after("DROP " + type + " " + name);
      if (is_replaced_by_upgrade(name)) {
        EXPECT_TRUE(refused(result, "ZF020", auth, "ZF020"));
        expect_unchanged();
        expect_upgraded_after_repair();
        continue;
      }
      EXPECT_TRUE(succeeded(result));
      EXPECT_EQ(found(), before);
      EXPECT_EQ(old_rows(path), rows);
      expect_upgraded_after_repair();
    }
  }
  EXPECT_EQ(count, 18u + 7u + 5u);
}

TEST_F(TamperedUpgrade, leaves_a_trigger_that_was_changed_as_it_is) {
  for (const std::string& name : names_of("trigger")) {
    SCOPED_TRACE(name);
    const Result result = upgrade_after(
        "PRAGMA writable_schema = 1; UPDATE sqlite_schema SET sql = replace(sql, 'not_', 'so_')"
        " WHERE name = " +
        quoted(name));
    if (is_replaced_by_upgrade(name)) {
      EXPECT_TRUE(refused(result, "ZF020", auth, "ZF020"));
      expect_unchanged();
      expect_upgraded_after_repair();
      continue;
    }
    EXPECT_TRUE(succeeded(result));
    EXPECT_EQ(found(), before);
    expect_upgraded_after_repair();
  }
}

TEST_F(TamperedUpgrade, leaves_a_trigger_of_somebody_else_where_it_is) {
  for (const char* table : {"fence_oplog_v1", "fence_meta_v1", "fence_setting_v1"}) {
    SCOPED_TRACE(table);
    EXPECT_TRUE(
        succeeded(upgrade_after(std::string("CREATE TRIGGER foreign_one BEFORE INSERT ON ") +
                                table + " BEGIN SELECT 1; END")));
    EXPECT_EQ(found(), before);
  }
}

// It would not store the new format.
TEST_F(TamperedUpgrade, is_refused_where_a_trigger_of_somebody_else_keeps_the_format) {
  const Result result = upgrade_after(
      "CREATE TRIGGER foreign_one BEFORE UPDATE ON fence_control_v1"
      " BEGIN SELECT RAISE(IGNORE); END");
  EXPECT_TRUE(refused(result, "ZF020", auth, "ZF020"));
  expect_unchanged();
}

// On the connection that upgrades: what Fence stores has to pass its own triggers.
TEST_F(TamperedUpgrade, is_refused_where_the_connection_lets_no_trigger_of_fence_fire) {
  {
    Database db(path, Setup::loaded);
    ASSERT_EQ(sqlite3_db_config(db.get(), SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, nullptr), SQLITE_OK);
    EXPECT_REFUSED(db, upgrade, "ZF020", auth);
  }
  {
    Database db(path, Setup::loaded);
    ASSERT_OK(db, "SELECT fence_config('defensive', 0)");
    ASSERT_OK(db,
              "CREATE TEMP TRIGGER foreign_one BEFORE UPDATE ON main.fence_control_v1"
              " BEGIN SELECT RAISE(IGNORE); END");
    EXPECT_REFUSED(db, upgrade, "ZF020", auth);
  }
  EXPECT_EQ(schema_of(path), schema_of("regress/sqlite/fixtures/format-1.db"));
  EXPECT_EQ(old_rows(path), old_rows(std::string("regress/sqlite/fixtures/format-1.db")));
}

TEST_F(TamperedUpgrade, keeps_rows_that_were_changed_as_they_are) {
  for (const char* change :
       {"UPDATE fence_oplog_v1 SET payload = x'7a' WHERE key = 'o-1' AND idx = 5",
        "DELETE FROM fence_oplog_v1 WHERE key = 'o-1' AND idx = 109",
        "UPDATE fence_meta_v1 SET epoch = 6 WHERE key = 'o-1'",
        "UPDATE fence_value_v1 SET value = x'' WHERE name = 'status'",
        "UPDATE fence_namespace_v1 SET floor = 5 WHERE namespace = 'purged'",
        "INSERT INTO fence_setting_v1 VALUES ('evict_after ', 1)",
        "INSERT INTO fence_control_v1 SELECT NULL, format, seal_key, 0 FROM fence_control_v1"}) {
    SCOPED_TRACE(change);
    copy_of_old_file(path);
    ASSERT_EQ(Database(path, Setup::loaded).value(upgrade), "7");
    edit(path, change);
    const Rows changed_afterwards = findings(path);
    ASSERT_NE(changed_afterwards, old_findings);

    copy_of_old_file(path);
    edit(path, change);
    rows = old_rows(path);
    ASSERT_EQ(Database(path, Setup::loaded).value(upgrade), "7");
    EXPECT_EQ(findings(path), changed_afterwards);
    EXPECT_EQ(old_rows(path), rows);
  }
}

TEST_F(TamperedUpgrade, is_refused_where_the_control_row_cannot_be) {
  for (const auto& [change, code] :
       {std::pair("DELETE FROM fence_control_v1", "ZF020"),
        std::pair("UPDATE fence_control_v1 SET seal_key = x'00'", "ZF019"),
        std::pair("UPDATE fence_control_v1 SET generation = -1", "ZF019")}) {
    SCOPED_TRACE(change);
    copy_of_old_file(path);
    edit(path, change);
    before = found();
    schema = schema_of(path);
    rows = old_rows(path);
    {
      Database db(path, Setup::loaded);
      EXPECT_TRUE(refused(db.exec(upgrade), code, code[3] == '2' ? auth : plain_error, code));
    }
    expect_unchanged();
  }
}

// Format 2 that somebody has marked as 1 is no file of format 1.
TEST_F(TamperedUpgrade, is_refused_for_a_newer_file_that_says_it_is_old) {
  {
    Database db(path, Setup::loaded);
    ASSERT_EQ(db.value(upgrade), "7");
  }
  edit(path, "UPDATE fence_control_v1 SET format = 1");
  before = found();
  EXPECT_NE(before, Rows());
  schema = schema_of(path);
  rows = old_rows(path);
  {
    Database db(path, Setup::loaded);
    EXPECT_FALSE(db.exec(upgrade).ok());
  }
  expect_unchanged();
}

// Names that format 2 needs and format 1 left to the user.
TEST_F(TamperedUpgrade, is_sqlites_error_where_the_user_has_something_of_that_name) {
  for (const char* obstacle :
       {"CREATE TABLE fence_protected(x)", "CREATE VIEW fence_protected AS SELECT 1",
        "CREATE TABLE fence_protected_v1(x)",
        "CREATE INDEX fence_protected_noblob ON account(name)",
        "CREATE TRIGGER fence_protected_insert AFTER DELETE ON account BEGIN SELECT 1; END",
        "CREATE TRIGGER fence_protected_delete AFTER DELETE ON account BEGIN SELECT 1; END"}) {
    SCOPED_TRACE(obstacle);
    copy_of_old_file(path);
    {
      Database user(path, Setup::plain);
      ASSERT_OK(user, obstacle);
    }
    schema = schema_of(path);
    rows = old_rows(path);
    {
      Database db(path, Setup::loaded);
      const Result result = db.exec(upgrade);
      EXPECT_EQ(result.rc & 0xff, SQLITE_ERROR);
      EXPECT_NE(result.message.find("already"), std::string::npos) << result.message;
      EXPECT_EQ(format_of(db), "1");
    }
    EXPECT_EQ(schema_of(path), schema);
    EXPECT_EQ(old_rows(path), rows);
  }
}

}  // namespace
}  // namespace fence::test
