// Protected tables of files that are attached, shared or copied, under the switches of a
// connection, and without the extension.
#include <filesystem>

#include "regress/sqlite/protected_scene.h"

namespace fence::test {
namespace {

class ProtectedFile : public ProtectedScene {
 protected:
  void SetUp() override {
    ProtectedScene::SetUp();
    make_usual();
  }
  std::string copy_file() {
    Database(path, Setup::plain).exec("PRAGMA wal_checkpoint(TRUNCATE)");
    const std::string copy = directory.file("copy.db");
    std::filesystem::copy_file(path, copy);
    return copy;
  }
};

// Whoever owns the same key in another main has no say here.
TEST_F(ProtectedFile, X_attached_to_another_main_it_takes_no_assertion) {
  Database other(directory.file("other.db"));
  ASSERT_OK(other, claim("mine", 1, w1) + ";" + claim("theirs", 2, w2));
  ASSERT_OK(other,
            "CREATE TABLE t(id INTEGER PRIMARY KEY, owner TEXT, state TEXT, tag UNIQUE);"
            "SELECT fence_protect('t', 'n', '[\"owner\"]'); ATTACH '" +
                path + "' AS file");
  for (const char* write :
       {"INSERT INTO file.t(owner) VALUES ('mine')", "UPDATE file.t SET state = 'b' WHERE id = 2",
        "DELETE FROM file.t WHERE id = 2", "REPLACE INTO file.t VALUES (2, 'mine', 'b', 'z')"}) {
    expect_refused(other, write, "ZF012", assert_both);
    expect_refused(other, write, "ZF005", "");
  }
  EXPECT_OK(other, "BEGIN;" + assert_mine +
                       "INSERT INTO t(owner) SELECT owner FROM file.t WHERE "
                       "id = 2; COMMIT")
      << "reading it is free";
}

TEST_F(ProtectedFile, X_a_copy_that_is_attached_takes_no_assertion_either) {
  const std::string copy = copy_file();
  Database db(path, Setup::loaded);
  ASSERT_OK(db, "ATTACH '" + copy + "' AS copy");
  expect_refused(db, "UPDATE copy.t SET state = 'b' WHERE id = 2", "ZF012");
  expect_allowed(db, "UPDATE main.t SET state = 'b' WHERE id = 2", assert_mine);
}

TEST_F(ProtectedFile, X_nor_does_a_copy_that_is_attached_within_the_transaction) {
  const std::string copy = copy_file();
  for (const char* first : {"UPDATE t SET state = 'b' WHERE id = 2", "SELECT 1"}) {
    Database db(path, Setup::loaded);
    ASSERT_OK(db, "BEGIN;" + assert_mine + first + "; ATTACH '" + copy + "' AS copy");
    EXPECT_REFUSED(db, "UPDATE copy.t SET state = 'c' WHERE id = 2", "ZF012", plain_error);
    EXPECT_REFUSED(db, "INSERT INTO copy.t(owner) VALUES ('mine')", "ZF012", plain_error);
    ASSERT_OK(db, "COMMIT");
    EXPECT_EQ(db.value("SELECT state FROM copy.t WHERE id = 2"), "a");
  }
}

// What it shows may be newer than the snapshot in which the key was asserted.
TEST_F(ProtectedFile, X_nor_does_the_file_itself_under_a_second_name) {
  Database db(path, Setup::loaded);
  ASSERT_OK(db, "ATTACH '" + path + "' AS twin");
  expect_refused(db, "UPDATE twin.t SET state = 'b' WHERE id = 2", "ZF012");
  ASSERT_OK(db, "BEGIN;" + assert_mine);
  ASSERT_OK(Database(path), claim("mine", 2, w2));
  EXPECT_REFUSED(db, "UPDATE twin.t SET state = 'b' WHERE id = 2", "ZF012", plain_error);
  EXPECT_EQ(db.exec("UPDATE t SET state = 'b' WHERE id = 2").rc & 0xff, SQLITE_BUSY);
  ASSERT_OK(db, "ROLLBACK");
}

TEST_F(ProtectedFile, S57_connections_that_share_a_cache_share_no_assertion) {
  const std::string uri = "file:" + path + "?cache=shared";
  Database owner(uri, Setup::loaded);
  Database zombie(uri, Setup::loaded);
  ASSERT_OK(owner, "BEGIN;" + assert_both);
  expect_refused(zombie, "UPDATE t SET state = 'b' WHERE id = 1", "ZF005", "");
  ASSERT_OK(owner, "UPDATE t SET state = 'b' WHERE id = 1");
  EXPECT_EQ(zombie.exec("UPDATE t SET state = 'c' WHERE id = 1").rc & 0xff, SQLITE_LOCKED);
  ASSERT_OK(owner, "COMMIT");
  ASSERT_OK(zombie, "PRAGMA read_uncommitted = 1");
  ASSERT_OK(zombie, "BEGIN");
  EXPECT_REFUSED(zombie, assert_stale, "ZF001", auth);
  EXPECT_DOOMED(zombie, "DELETE FROM t", "ZF001");
  EXPECT_DOOMED(zombie, "COMMIT", "ZF001");
}

// ---- switches of the connection

TEST_F(ProtectedFile, X_no_pragma_opens_it) {
  for (const char* pragma :
       {"ignore_check_constraints = 1", "trusted_schema = 0", "foreign_keys = 0",
        "recursive_triggers = 1", "legacy_alter_table = 1", "defer_foreign_keys = 1",
        "reverse_unordered_selects = 1", "read_uncommitted = 1", "cell_size_check = 1",
        "writable_schema = 1", "schema_version = 1", "temp_store = MEMORY", "count_changes = 1"}) {
    Database db(path, Setup::loaded);
    ASSERT_OK(db, std::string("PRAGMA ") + pragma);
    SCOPED_TRACE(pragma);
    expect_guarded(db, "INSERT INTO t(owner) VALUES ('theirs')");
    expect_guarded(db, "REPLACE INTO t VALUES (1, 'mine', 'b', 'x')");
    expect_guarded(db, "UPDATE t SET owner = 'theirs' WHERE id = 2");
    expect_guarded(db, "DELETE FROM t");
    expect_allowed(db, "UPDATE t SET state = 'b'");
  }
}

TEST_F(ProtectedFile, S52_no_depth_for_triggers_shuts_it) {
  Database db(path, Setup::loaded);
  const std::vector<std::string> before = all_rows();
  sqlite3_limit(db.get(), SQLITE_LIMIT_TRIGGER_DEPTH, 0);
  for (const char* write :
       {"INSERT INTO t(owner) VALUES ('theirs')", "UPDATE t SET state = 'b'", "DELETE FROM t"}) {
    EXPECT_FALSE(within(db, assert_both, write).ok()) << write;
    EXPECT_EQ(all_rows(), before);
  }
}

TEST_F(ProtectedFile, S66_triggers_switched_off_open_it_which_is_a_documented_limit) {
  for (const test::Setup setup : {Setup::plain, Setup::loaded}) {
    Database db(path, setup);
    ASSERT_EQ(sqlite3_db_config(db.get(), SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, nullptr), SQLITE_OK);
    EXPECT_OK(db, "UPDATE t SET state = 'open' WHERE id = 1");
    EXPECT_EQ(rows()[0], "1|theirs|open|x");
    ASSERT_OK(db, "UPDATE t SET state = 'a' WHERE id = 1");
  }
}

TEST_F(ProtectedFile, S66_a_stub_of_the_check_opens_it_which_is_a_documented_limit) {
  Database db(path, Setup::plain);
  for (const int arity : {4, 5}) {
    ASSERT_EQ(
        sqlite3_create_function(
            db.get(), "fence_check_v1", arity, SQLITE_UTF8 | SQLITE_INNOCUOUS, nullptr,
            [](sqlite3_context* context, int, sqlite3_value**) { sqlite3_result_int(context, 1); },
            nullptr, nullptr),
        SQLITE_OK);
  }
  EXPECT_OK(db, "UPDATE t SET state = 'open' WHERE id = 1");
}

// A stub that answers anything else does not.
TEST_F(ProtectedFile, X_a_stub_of_the_check_that_does_not_answer_one_opens_nothing) {
  Database db(path, Setup::plain);
  for (const int arity : {4, 5}) {
    ASSERT_EQ(sqlite3_create_function(
                  db.get(), "fence_check_v1", arity, SQLITE_UTF8 | SQLITE_INNOCUOUS, nullptr,
                  [](sqlite3_context*, int, sqlite3_value**) {}, nullptr, nullptr),
              SQLITE_OK);
  }
  EXPECT_EQ(db.exec("UPDATE t SET state = 'open' WHERE id = 1").rc, SQLITE_CONSTRAINT_TRIGGER);
  EXPECT_EQ(rows()[0], "1|theirs|a|x");
}

// ---- without the extension

TEST_F(ProtectedFile, X_without_the_extension_it_is_read_and_maintained) {
  Database db(path, Setup::plain);
  const std::vector<std::string> before = rows();
  EXPECT_EQ(db.value("SELECT count(*) FROM t"), "4");
  EXPECT_EQ(db.value("PRAGMA integrity_check"), "ok");
  EXPECT_EQ(db.value("PRAGMA quick_check"), "ok");
  EXPECT_OK(db, "VACUUM; REINDEX; ANALYZE; ALTER TABLE t ADD COLUMN note TEXT");
  for (const char* write :
       {"INSERT INTO t(owner) VALUES ('mine')", "UPDATE t SET state = 'b'", "DELETE FROM t",
        "REPLACE INTO t(id) VALUES (1)", "INSERT OR IGNORE INTO t(id) VALUES (1)"}) {
    expect_unprepared_without(write);
  }
  ASSERT_OK(db, "VACUUM INTO '" + directory.file("into.db") + "'");
  Database into(directory.file("into.db"), Setup::plain);
  EXPECT_EQ(into.rows("SELECT id, owner, state, tag FROM t ORDER BY 1"), before);
}

TEST_F(ProtectedFile, X_after_vacuum_and_a_copy_by_sqlite_it_is_guarded_as_before) {
  ASSERT_OK(Database(path, Setup::plain), "VACUUM INTO '" + directory.file("into.db") + "'");
  ASSERT_OK(Database(path, Setup::plain), "VACUUM");
  for (const std::string& file : {path, directory.file("into.db")}) {
    Database db(file, Setup::loaded);
    EXPECT_REFUSED(db, "DELETE FROM t", "ZF005", auth);
    EXPECT_OK(db, "BEGIN;" + assert_both + "DELETE FROM t; ROLLBACK");
  }
}

}  // namespace
}  // namespace fence::test
