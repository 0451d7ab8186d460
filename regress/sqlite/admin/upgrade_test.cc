// fence_install() upgrades a file of format 1: what it holds stays, and its schema is that
// of a file made new.
#include "regress/sqlite/old_file.h"

namespace fence::test {
namespace {

const char upgrade[] = "SELECT fence_install()";

// What fence_install() makes in an empty file, in the order of the names.
Rows new_schema() {
  Database db;
  return db.rows("SELECT type, name, tbl_name, sql FROM sqlite_schema ORDER BY type, name");
}

// The same of a file that has tables of the user's own beside it.
Rows fence_schema(const std::string& path) {
  Database db(path, Setup::plain);
  return db.rows(
      "SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE tbl_name NOT GLOB 'account*'"
      " ORDER BY type, name");
}

Rows user_schema(const std::string& path) {
  Database db(path, Setup::plain);
  return db.rows(
      "SELECT type, name, tbl_name, rootpage, sql FROM sqlite_schema WHERE tbl_name GLOB 'account*'"
      " ORDER BY type, name");
}

class Upgrade : public OldFile {
 protected:
  // Nothing of it is half done, whatever became of it.
  void expect_old() {
    EXPECT_EQ(schema_of(path), old_schema);
    EXPECT_EQ(old_rows(path), rows);
    Database db(path, Setup::loaded);
    EXPECT_EQ(format_of(db), "1");
  }
  void expect_upgraded() {
    EXPECT_EQ(fence_schema(path), new_schema());
    EXPECT_EQ(user_schema(path), users);
    EXPECT_EQ(old_rows(path), rows);
    Database db(path, Setup::loaded);
    EXPECT_EQ(format_of(db), "7");
    EXPECT_EQ(findings(db), old_findings) << "the marker stands behind the triggers";
    EXPECT_EQ(db.rows("PRAGMA integrity_check"), (Rows{"ok"}));
  }
  const Rows old_schema = schema_of("regress/sqlite/fixtures/format-1.db");
  const Rows users = user_schema("regress/sqlite/fixtures/format-1.db");
  const Rows rows = old_rows(std::string("regress/sqlite/fixtures/format-1.db"));
};

TEST_F(Upgrade, keeps_every_row_and_makes_the_schema_of_a_new_file_once) {
  Database db(path, Setup::loaded);
  ASSERT_EQ(db.value(upgrade), "7");
  EXPECT_TRUE(db.autocommit());
  const Rows schema = schema_of(path);
  const std::string version = db.value("PRAGMA schema_version");
  EXPECT_EQ(db.value(upgrade), "7");
  EXPECT_EQ(db.value("PRAGMA schema_version"), version);
  EXPECT_EQ(schema_of(path), schema);
  expect_upgraded();
}

TEST_F(Upgrade, needs_no_new_connection) {
  Database before(path, Setup::loaded);
  Database db(path, Setup::loaded);
  const std::string owned = "'orders', 'o-1', 7, " + quoted(writer_a);
  const auto append_to = [&](int idx) {
    return "SELECT fenced_append(" + owned + ", " + std::to_string(idx) + ", 'x')";
  };
  EXPECT_REFUSED(before, append_to(111), "ZF012", plain_error);
  EXPECT_REFUSED(db, append_to(112), "ZF012", plain_error);
  EXPECT_EQ(db.value(upgrade), "7");
  EXPECT_EQ(db.value(append_to(113)), "113");
  EXPECT_EQ(before.value(append_to(114)), "114");
  EXPECT_EQ(before.value(upgrade), "7");
  EXPECT_EQ(db.value(append_to(115)), "115");
  EXPECT_EQ(errors(before), Rows());
}

TEST_F(Upgrade, is_made_with_every_setting_of_the_connection) {
  for (const char* settings :
       {"SELECT fence_config('authorizer', 1)", "SELECT fence_config('defensive', 0)",
        "SELECT fence_config('authorizer', 1), fence_config('defensive', 0)",
        "PRAGMA trusted_schema = 0", "PRAGMA recursive_triggers = 1", "PRAGMA foreign_keys = 1",
        "PRAGMA locking_mode = EXCLUSIVE", "PRAGMA synchronous = OFF", "PRAGMA cell_size_check = 1",
        "PRAGMA legacy_alter_table = 1", "PRAGMA journal_mode = WAL"}) {
    SCOPED_TRACE(settings);
    copy_of_old_file(path);
    {
      Database db(path, Setup::loaded);
      ASSERT_OK(db, settings);
      const std::string switches = "SELECT fence_config('authorizer'), fence_config('defensive')";
      const std::string before = db.value(switches);
      EXPECT_EQ(db.value(upgrade), "7");
      EXPECT_EQ(db.value(switches), before);
    }
    expect_upgraded();
  }
}

TEST_F(Upgrade, does_not_change_what_the_user_has_set_in_the_file) {
  for (const char* mode : {"delete", "truncate", "persist", "wal"}) {
    copy_of_old_file(path);
    Database db(path, Setup::loaded);
    ASSERT_OK(db, "PRAGMA user_version = 7; PRAGMA application_id = 9");
    ASSERT_EQ(db.value(std::string("PRAGMA journal_mode = ") + mode), mode);
    EXPECT_EQ(db.value(upgrade), "7");
    EXPECT_EQ(db.value("PRAGMA journal_mode"), mode);
    EXPECT_EQ(db.value("PRAGMA user_version"), "7");
    EXPECT_EQ(db.value("PRAGMA application_id"), "9");
  }
}

// As tools leave it behind: in another order, on other pages, with a marker that is missing
// or stands first.
TEST_F(Upgrade, mends_the_marker_as_in_a_file_of_its_own_format) {
  for (const char* change : {"DELETE FROM sqlite_schema WHERE name = 'fence'",
                             "UPDATE sqlite_schema SET rowid = -1 WHERE name = 'fence'"}) {
    SCOPED_TRACE(change);
    copy_of_old_file(path);
    {
      Database plain(path, Setup::plain);
      ASSERT_OK(plain, std::string("PRAGMA writable_schema = 1;") + change);
    }
    {
      Database db(path, Setup::loaded);
      EXPECT_EQ(db.value(upgrade), "7");
      EXPECT_EQ(db.value("SELECT fence_config('defensive')"), "1");
    }
    expect_upgraded();
  }
}

TEST_F(Upgrade, of_a_vacuumed_file) {
  {
    Database db(path, Setup::loaded);
    ASSERT_OK(db, "PRAGMA page_size = 4096; PRAGMA auto_vacuum = FULL; VACUUM");
    EXPECT_EQ(db.value(upgrade), "7");
  }
  EXPECT_EQ(fence_schema(path), new_schema());
  EXPECT_EQ(old_rows(path), rows);
}

TEST_F(Upgrade, is_rolled_back_with_its_transaction) {
  const std::string append =
      "SELECT fenced_append('orders', 'o-1', 7, " + quoted(writer_a) + ", 111, 'x')";
  {
    Database db(path, Setup::loaded);
    for (const char* begin : {"BEGIN", "BEGIN IMMEDIATE", "BEGIN EXCLUSIVE", "SAVEPOINT a",
                              "BEGIN; SELECT count(*) FROM account"}) {
      ASSERT_OK(db, begin);
      EXPECT_EQ(db.value(upgrade), "7");
      EXPECT_OK(db, append);
      EXPECT_OK(db, "ROLLBACK");
      EXPECT_REFUSED(db, append, "ZF012", plain_error);
    }
    EXPECT_REFUSED(db, "INSERT INTO account SELECT fence_install(), 'x', 'y', 0", "ZF012",
                   plain_error);
  }
  expect_old();
}

TEST_F(Upgrade, of_a_file_that_may_not_be_written_is_sqlites_own_error) {
  {
    Database db(path, Setup::loaded, SQLITE_OPEN_READONLY);
    const Result result = db.exec(upgrade);
    EXPECT_EQ(result.rc & 0xff, SQLITE_READONLY) << result.message;
    EXPECT_EQ(result.message, "attempt to write a readonly database");
  }
  {
    Database db(path, Setup::loaded);
    ASSERT_OK(db, "PRAGMA query_only = 1");
    EXPECT_EQ(db.exec(upgrade).rc & 0xff, SQLITE_READONLY);
  }
  expect_old();
}

TEST_F(Upgrade, of_a_file_that_cannot_be_fenced_is_refused) {
  for (const char* mode : {"OFF", "MEMORY"}) {
    Database db(path, Setup::loaded);
    ASSERT_OK(db, "SELECT fence_config('defensive', 0)");
    ASSERT_OK(db, std::string("PRAGMA journal_mode = ") + mode);
    EXPECT_REFUSED(db, upgrade, "ZF012", plain_error);
  }
  expect_old();
}

class LockedUpgrade : public Upgrade, public ::testing::WithParamInterface<const char*> {
 protected:
  void SetUp() override {
    Upgrade::SetUp();
    Database db(path, Setup::loaded);
    ASSERT_EQ(db.value(std::string("PRAGMA journal_mode = ") + GetParam()), GetParam());
  }
  void expect_busy(const Result& result) {
    EXPECT_EQ(result.rc, SQLITE_BUSY);
    EXPECT_EQ(result.message, "database is locked");
  }
};

INSTANTIATE_TEST_SUITE_P(Journal, LockedUpgrade, ::testing::Values("wal", "delete"),
                         [](const auto& parameter) { return std::string(parameter.param); });

TEST_P(LockedUpgrade, by_a_writer_is_busy_and_changes_nothing) {
  {
    Database writer(path, Setup::loaded);
    ASSERT_OK(writer, "BEGIN IMMEDIATE; UPDATE account SET cents = 0");
    Database db(path, Setup::loaded);
    expect_busy(db.exec(upgrade));
    EXPECT_TRUE(db.autocommit());
    EXPECT_EQ(format_of(db), "1");
    ASSERT_OK(writer, "ROLLBACK");
  }
  expect_old();
}

// With a rollback journal a reader keeps the upgrade from committing; it is undone as a whole.
TEST_P(LockedUpgrade, by_a_reader_is_busy_or_leaves_it_its_snapshot) {
  const bool wal = std::string(GetParam()) == "wal";
  {
    Database reader(path, Setup::loaded);
    ASSERT_OK(reader, "BEGIN");
    ASSERT_EQ(reader.value("SELECT count(*) FROM account"), "3");
    Database db(path, Setup::loaded);
    const Result result = db.exec(upgrade);
    if (wal) {
      EXPECT_TRUE(succeeded(result));
    } else {
      expect_busy(result);
    }
    EXPECT_TRUE(db.autocommit());
    EXPECT_EQ(reader.value("SELECT format FROM fence_control_v1"), "1");
    EXPECT_EQ(reader.value("SELECT length FROM oplog_status WHERE key = 'o-1'"), "17");
    const std::string append_one =
        "SELECT fenced_append('orders', 'o-1', 7, " + quoted(writer_a) + ", 111, 'x')";
    EXPECT_REFUSED(reader, append_one, "ZF012", plain_error);
    ASSERT_OK(reader, "ROLLBACK");
    EXPECT_EQ(db.value(upgrade), "7");
    ASSERT_OK(reader, "BEGIN IMMEDIATE;" + append_one + "; ROLLBACK");
  }
  expect_upgraded();
}

TEST_P(LockedUpgrade, is_made_once_when_two_connections_want_it) {
  {
    Database one(path, Setup::loaded);
    Database two(path, Setup::loaded);
    EXPECT_EQ(format_of(two), "1");
    EXPECT_EQ(one.value(upgrade), "7");
    EXPECT_EQ(two.value(upgrade), "7");
  }
  expect_upgraded();
}

}  // namespace
}  // namespace fence::test
