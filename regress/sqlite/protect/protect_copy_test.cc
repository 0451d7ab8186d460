// Protected tables in files of another encoding, in copies of a file, and in files that are
// attached.
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

using ProtectedCopy = ProtectedTable;

TEST_F(ProtectedCopy, vacuum_keeps_rows_triggers_and_protection) {
  ASSERT_OK(db, "INSERT INTO note SELECT hex(zeroblob(1000)); DELETE FROM note; VACUUM");
  EXPECT_REFUSED(db, set("mine", 9), "ZF005", auth);
  EXPECT_OK(db, "BEGIN;" + assert_key("mine") + ";" + set("mine", 1) + "; COMMIT");
  {
    Database without(path, Setup::plain);
    ASSERT_OK(without, "VACUUM; PRAGMA integrity_check; REINDEX; ANALYZE");
    EXPECT_FALSE(without.exec(set("mine", 9)).ok());
  }
  EXPECT_OK(db, "BEGIN;" + assert_key("mine") + ";" + set("mine", 2) + "; COMMIT");
  EXPECT_EQ(db.rows("SELECT * FROM fence_verify"), none);
}

TEST_F(ProtectedCopy, vacuum_into_and_backup_make_files_that_are_as_protected) {
  const std::string vacuumed = directory.file("vacuumed.db");
  const std::string backed_up = directory.file("backup.db");
  ASSERT_OK(db, "VACUUM INTO " + quoted(vacuumed));
  {
    Database target(backed_up, Setup::plain);
    sqlite3_backup* backup = sqlite3_backup_init(target.get(), "main", db.get(), "main");
    ASSERT_EQ(sqlite3_backup_step(backup, -1), SQLITE_DONE);
    ASSERT_EQ(sqlite3_backup_finish(backup), SQLITE_OK);
  }
  for (const std::string& name : {vacuumed, backed_up}) {
    Database copy(name, Setup::loaded);
    EXPECT_REFUSED(copy, set("mine", 9), "ZF005", auth);
    EXPECT_OK(copy, "BEGIN;" + assert_key("mine") + ";" + set("mine", 1) + "; COMMIT");
    ASSERT_OK(copy, "BEGIN");
    EXPECT_REFUSED(copy, assert_key("lost"), "ZF001", auth);
  }
  EXPECT_EQ(stored(), untouched);
}

// Restored over an open connection: what that remembers of tables is of another file.
TEST_F(ProtectedCopy, backup_into_an_open_connection_is_what_counts_from_then_on) {
  Database source(directory.file("source.db"));
  ASSERT_OK(source, claim("mine", 1, w1) +
                        "; CREATE TABLE job(id TEXT PRIMARY KEY, v INTEGER);"
                        "INSERT INTO job VALUES ('mine', 0)");
  ASSERT_OK(db, "BEGIN;" + assert_key("mine") + "; COMMIT");
  const auto copy_here = [&] {
    sqlite3_backup* backup = sqlite3_backup_init(db.get(), "main", source.get(), "main");
    ASSERT_EQ(sqlite3_backup_step(backup, -1), SQLITE_DONE);
    ASSERT_EQ(sqlite3_backup_finish(backup), SQLITE_OK);
  };
  copy_here();
  EXPECT_OK(db, set("mine", 1)) << "nothing is protected there";
  ASSERT_OK(source, protect_by("job", "[\"id\"]"));
  copy_here();
  EXPECT_REFUSED(db, set("mine", 9), "ZF005", auth);
  EXPECT_OK(db, "BEGIN;" + assert_key("mine") + ";" + set("mine", 2) + "; COMMIT");
}

TEST_F(ProtectedCopy, in_utf16_is_as_in_utf8) {
  for (const char* encoding : {"UTF-16le", "UTF-16be"}) {
    SCOPED_TRACE(encoding);
    Database wide(":memory:", Setup::loaded);
    ASSERT_OK(wide, std::string("PRAGMA encoding = '") + encoding + "'; SELECT fence_install()");
    const std::string key = "sch\xc3\xb6n \xf0\x9f\x94\x92";
    ASSERT_OK(wide, claim(key, 1, w1) + ";" + claim(key + "/7", 1, w1) +
                        "; CREATE TABLE \"t\xc3\xa4\"(\"\xc3\xb6\" TEXT, n, u UNIQUE);"
                        "INSERT INTO \"t\xc3\xa4\" VALUES ('other', 1, 5)");
    ASSERT_OK(wide, protect_by("t\xc3\xa4", "[\"\xc3\xb6\"]"));
    const std::string insert = "REPLACE INTO \"t\xc3\xa4\" VALUES (" + quoted(key) + ", 7, ";
    EXPECT_EQ(key_refused(wide.exec(insert + "1)")), "ZF005 '" + key + "'");
    ASSERT_OK(wide, "BEGIN;" + assert_keys("[\"" + key + "\"]") + ";" + insert + "1)");
    EXPECT_EQ(key_refused(wide.exec(insert + "5)")), "ZF005 'other'");
    ASSERT_OK(wide, "COMMIT");
    EXPECT_EQ(key_refused(wide.exec("INSERT INTO \"t\xc3\xa4\" VALUES ('a' || char(0), 1, 99)")),
              "ZF010 key of the row contains a NUL byte");
    ASSERT_OK(wide, protect_by("t\xc3\xa4", "[\"\xc3\xb6\", \"n\"]"));
    ASSERT_OK(wide, "BEGIN;" + assert_key(key + "/7") + ";" + insert + "1); COMMIT");
    EXPECT_EQ(wide.value("SELECT relation, key_columns FROM fence_protected"),
              "t\xc3\xa4|[\"\xc3\xb6\", \"n\"]");
    EXPECT_EQ(wide.rows("SELECT * FROM fence_verify"), none);
  }
}

// M13. An attached file has its own triggers, and what is asserted is asserted in main.
TEST_F(ProtectedCopy, attached_is_read_and_never_written) {
  const std::string name = directory.file("other.db");
  {
    Database other(name);
    ASSERT_OK(other, claim("mine", 1, w1) +
                         "; CREATE TABLE far(id TEXT PRIMARY KEY, v INTEGER NOT NULL);"
                         "INSERT INTO far VALUES ('mine', 0), ('lost', 0); CREATE TABLE free(x);" +
                         protect_by("far", "[\"id\"]"));
  }
  ASSERT_OK(db, "ATTACH " + quoted(name) + " AS aux; BEGIN;" + assert_key("mine"));
  EXPECT_EQ(db.value("SELECT v FROM aux.far WHERE id = 'mine'"), "0");
  for (const char* write :
       {"UPDATE far SET v = 9 WHERE id = 'mine'", "DELETE FROM aux.far",
        "INSERT INTO aux.far VALUES ('also', 9)", "REPLACE INTO far VALUES ('mine', 9)"}) {
    EXPECT_FALSE(db.exec(write).ok()) << write;
  }
  EXPECT_OK(db, "INSERT INTO aux.free VALUES (1);" + set("mine", 1) + "; COMMIT")
      << "the rest is SQLite's";
  EXPECT_EQ(db.rows("SELECT id, v FROM aux.far ORDER BY id"),
            (std::vector<std::string>{"lost|0", "mine|0"}));
  EXPECT_REFUSED(db, protect_by("far", "[\"id\"]"), "ZF012", plain_error);
  EXPECT_REFUSED(db, unprotect("far"), "ZF012", plain_error);
}

}  // namespace
}  // namespace fence::test
