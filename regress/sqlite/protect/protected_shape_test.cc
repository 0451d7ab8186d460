// Protected tables of every shape: how rows are numbered, what is unique and compared how, and
// what things are called.
#include "regress/sqlite/protected_scene.h"

namespace fence::test {
namespace {

class ProtectedShape : public ProtectedScene {
 protected:
  Database db{path, Setup::loaded};
};

TEST_F(ProtectedShape, X_without_rowid_the_primary_key_finds_what_replace_deletes) {
  make(
      "CREATE TABLE t(id TEXT PRIMARY KEY, owner TEXT NOT NULL, tag TEXT UNIQUE) WITHOUT ROWID;"
      "INSERT INTO t VALUES ('a', 'theirs', 'x'), ('b', 'mine', 'y')");
  for (const char* write :
       {"REPLACE INTO t VALUES ('a', 'mine', 'z')", "REPLACE INTO t VALUES ('c', 'mine', 'x')",
        "UPDATE OR REPLACE t SET id = 'a' WHERE id = 'b'",
        "UPDATE OR REPLACE t SET tag = 'x' WHERE id = 'b'", "DELETE FROM t",
        "UPDATE t SET owner = 'theirs' WHERE id = 'b'"}) {
    expect_guarded(db, write);
  }
  expect_allowed(db, "UPDATE OR REPLACE t SET id = 'c', tag = 'y' WHERE id = 'b'", assert_mine);
}

// 'a' and 'A' are two rows to the primary key and one text to the column.
TEST_F(ProtectedShape, X_the_row_itself_is_told_from_others_as_the_primary_key_does) {
  make(
      "CREATE TABLE t(id TEXT COLLATE NOCASE, owner TEXT, PRIMARY KEY (id COLLATE BINARY))"
      " WITHOUT ROWID; INSERT INTO t VALUES ('a', 'theirs'), ('A', 'mine')");
  expect_guarded(db, "UPDATE OR REPLACE t SET id = 'a' WHERE owner = 'mine'");
  expect_allowed(db, "UPDATE OR REPLACE t SET id = 'A' WHERE owner = 'mine'", assert_mine);
}

TEST_F(ProtectedShape, X_unique_under_another_collation_finds_rows_of_other_keys) {
  make(
      "CREATE TABLE t(owner TEXT PRIMARY KEY COLLATE NOCASE, state);"
      "INSERT INTO t VALUES ('theirs', 'a'), ('mine', 'a')");
  Database other(path);
  ASSERT_OK(other, claim("THEIRS", 1, w1));
  const std::string calls = assertion("THEIRS", 1, w1);
  expect_refused(db, "REPLACE INTO t VALUES ('THEIRS', 'b')", "ZF005", calls);
  expect_refused(db, "UPDATE t SET owner = 'THEIRS' WHERE owner = 'theirs'", "ZF005", calls);
  expect_allowed(db, "REPLACE INTO t VALUES ('THEIRS', 'b')", calls + assert_theirs);
}

TEST_F(ProtectedShape, X_strict_tables_are_guarded_like_others) {
  make(
      "CREATE TABLE t(id INTEGER PRIMARY KEY, owner TEXT NOT NULL, tag ANY UNIQUE) STRICT;"
      "INSERT INTO t VALUES (1, 'theirs', 5), (2, 'mine', '5')");
  expect_guarded(db, "UPDATE OR REPLACE t SET tag = 5 WHERE id = 2");
  expect_guarded(db, "REPLACE INTO t VALUES (1, 'mine', 6)");
  expect_allowed(db, "UPDATE OR REPLACE t SET tag = '5' WHERE id = 2", assert_mine);
}

// REPLACE puts the DEFAULT where a NULL may not stand.
TEST_F(ProtectedShape, X_a_default_in_the_place_of_a_null_finds_what_replace_deletes) {
  for (const std::string& fallback : std::vector<std::string>{"7", "+7", "'7'", "7.0", "0.7e1",
                                                              "0x7", "x'37'", "TRUE", "'it''s'"}) {
    make(
        "DROP TABLE IF EXISTS t; SELECT count(fence_unprotect(relation)) FROM fence_protected;"
        "CREATE TABLE t(owner TEXT, tag NOT NULL DEFAULT " +
        fallback +
        " UNIQUE);"
        "INSERT INTO t(owner) VALUES ('theirs'); INSERT INTO t VALUES ('mine', 'y')");
    SCOPED_TRACE(fallback);
    expect_guarded(db, "REPLACE INTO t(owner) VALUES ('mine')");
    expect_guarded(db, "REPLACE INTO t VALUES ('mine', NULL)");
    expect_guarded(db, "UPDATE OR REPLACE t SET tag = NULL WHERE owner = 'mine'");
  }
}

TEST_F(ProtectedShape, X_unique_in_the_definition_replaces_without_a_word_in_the_statement) {
  make(
      "CREATE TABLE t(id INTEGER PRIMARY KEY ON CONFLICT REPLACE, owner TEXT,"
      " tag UNIQUE ON CONFLICT REPLACE, code NOT NULL ON CONFLICT REPLACE DEFAULT 5 UNIQUE ON "
      "CONFLICT REPLACE);"
      "INSERT INTO t VALUES (1, 'theirs', 'x', 5), (2, 'mine', 'y', 6)");
  for (const char* write :
       {"INSERT INTO t VALUES (1, 'mine', 'z', 7)", "INSERT INTO t VALUES (9, 'mine', 'x', 7)",
        "INSERT INTO t VALUES (9, 'mine', 'z', NULL)", "INSERT INTO t(owner) VALUES ('mine')",
        "UPDATE t SET id = 1 WHERE id = 2", "UPDATE t SET tag = 'x' WHERE id = 2",
        "UPDATE t SET code = NULL WHERE id = 2"}) {
    expect_guarded(db, write);
  }
}

TEST_F(ProtectedShape, X_columns_that_are_called_like_the_rowid) {
  make(
      "CREATE TABLE t(rowid TEXT, oid INTEGER PRIMARY KEY, owner TEXT);"
      "INSERT INTO t VALUES ('r', 1, 'theirs'), ('r', 2, 'mine')");
  expect_guarded(db, "UPDATE OR REPLACE t SET oid = 1 WHERE owner = 'mine'");
  expect_guarded(db, "UPDATE OR REPLACE t SET _rowid_ = 1 WHERE owner = 'mine'");
  expect_guarded(db, "REPLACE INTO t(_rowid_, owner) VALUES (1, 'mine')");
  expect_allowed(db, "UPDATE OR REPLACE t SET rowid = 1 WHERE owner = 'mine'", assert_mine);
  ASSERT_OK(db, "CREATE TABLE u(rowid, oid, _rowid_, owner TEXT)");
  EXPECT_REFUSED(db, "SELECT fence_protect('u', 'n', '[\"owner\"]')", "ZF012", plain_error);
}

// -1 is what SQLite shows in the place of a number that is yet to be given.
TEST_F(ProtectedShape, X_a_row_numbered_minus_one_does_not_come) {
  make_usual();
  expect_refused(db, "INSERT INTO t(id, owner) VALUES (-1, 'mine')", "ZF012");
  expect_refused(db, "REPLACE INTO t(rowid, owner) VALUES (-1, 'mine')", "ZF012");
  ASSERT_OK(db, "BEGIN;" + assert_both + "UPDATE t SET id = -1 WHERE id = 1; COMMIT");
  expect_guarded(db, "UPDATE OR REPLACE t SET id = -1 WHERE id = 2");
  expect_refused(db, "REPLACE INTO t(id, owner) VALUES (-1, 'mine')", "ZF012");
  expect_allowed(db, "INSERT INTO t(owner) VALUES ('mine')", assert_mine);
}

TEST_F(ProtectedShape, X_keys_of_several_columns) {
  make(
      "CREATE TABLE t(id INTEGER PRIMARY KEY, shop TEXT, number INTEGER, state, UNIQUE (shop, "
      "state));"
      "INSERT INTO t VALUES (1, 'mi', 1, 'a'), (2, 'mi', 2, 'b')",
      "[\"shop\", \"number\"]");
  Database other(path);
  ASSERT_OK(other, claim("mi/1", 1, w1) + ";" + claim("mi/2", 1, w2));
  const std::string calls = assertion("mi/1", 1, w1);
  for (const char* trusted : {"ON", "OFF"}) {
    ASSERT_OK(db, std::string("PRAGMA trusted_schema = ") + trusted);
    expect_refused(db, "UPDATE t SET state = 'c'", "ZF005", calls);
    expect_refused(db, "UPDATE t SET number = 2 WHERE id = 1", "ZF005", calls);
    expect_refused(db, "UPDATE OR REPLACE t SET state = 'b' WHERE id = 1", "ZF005", calls);
    expect_refused(db, "UPDATE t SET shop = NULL WHERE id = 1", "ZF010", calls);
    expect_allowed(db, "UPDATE t SET state = 'c' WHERE id = 1", calls);
  }
}

TEST_F(ProtectedShape, X_one_key_for_the_whole_table) {
  ASSERT_OK(db,
            "CREATE TABLE t(id INTEGER PRIMARY KEY, state UNIQUE); INSERT INTO t VALUES (1, 'a'),"
            " (2, 'b'); SELECT fence_protect('t', 'n', '[]', 'theirs')");
  for (const char* write : {"INSERT INTO t(state) VALUES ('c')", "UPDATE t SET state = 'c'",
                            "DELETE FROM t", "REPLACE INTO t VALUES (1, 'b')"}) {
    expect_refused(db, write);
  }
  expect_allowed(db, "REPLACE INTO t VALUES (1, 'b')", assert_theirs);
}

TEST_F(ProtectedShape, X_names_in_quotes_and_in_either_case) {
  const std::string table = R"("we""ird 'table' $1 v")";
  ASSERT_OK(db, "CREATE TABLE " + table +
                    R"((v INTEGER PRIMARY KEY, "ow""n'er []" TEXT,)"
                    R"( "new" UNIQUE, "old", "select", "ünïcode"))");
  ASSERT_OK(db, "INSERT INTO " + table +
                    " VALUES (1, 'theirs', 'x', 0, 0, 0),"
                    " (2, 'mine', 'y', 0, 0, 0)");
  ASSERT_OK(db, R"(SELECT fence_protect('WE"IRD ''TABLE'' $1 V', 'n', '["OW\"N''er []"]'))");
  for (const std::string& write : std::vector<std::string>{
           "INSERT INTO " + table + R"(("ow""n'er []") VALUES ('theirs'))",
           "UPDATE " + table + " SET [select] = 1", "DELETE FROM " + table,
           "REPLACE INTO " + table + R"((V, `ow"n'er []`) VALUES (1, 'mine'))",
           "UPDATE OR REPLACE " + table + R"( SET "NEW" = 'x' WHERE v = 2)",
           "UPDATE OR REPLACE " + table + " SET V = 1 WHERE v = 2",
           "UPDATE " + table + R"( SET "OW""N'ER []" = 'theirs' WHERE v = 2)"}) {
    expect_guarded(db, write);
  }
  ASSERT_OK(db, R"(SELECT fence_unprotect('we"ird ''table'' $1 v'))");
  EXPECT_OK(db, "DELETE FROM " + table);
}

// Texts of different bytes are different keys, whatever the column's collation.
TEST_F(ProtectedShape, X_keys_are_compared_byte_by_byte) {
  make(
      "CREATE TABLE t(id INTEGER PRIMARY KEY, owner TEXT COLLATE NOCASE, state);"
      "INSERT INTO t VALUES (1, 'Mine', 'a'), (2, 'mine ', 'a'), (3, 'mine', 'a')");
  for (const char* write :
       {"UPDATE t SET state = 'b' WHERE id = 1", "UPDATE t SET state = 'b' WHERE id = 2",
        "UPDATE t SET owner = 'MINE' WHERE id = 3", "DELETE FROM t WHERE owner = 'MINE'"}) {
    expect_refused(db, write);
  }
  for (const char* write :
       {"UPDATE t SET owner = NULL WHERE id = 3", "UPDATE t SET owner = x'6d696e65' WHERE id = 3",
        "UPDATE t SET owner = '' WHERE id = 3", "INSERT INTO t(owner) VALUES (NULL)",
        "INSERT INTO t(owner) VALUES (CAST(x'6d00' AS TEXT))",
        "INSERT INTO t(owner) VALUES (CAST(x'ff' AS TEXT))",
        "INSERT INTO t(owner) VALUES (printf('%.1025c', 'k'))"}) {
    expect_refused(db, write, "ZF010");
  }
}

}  // namespace
}  // namespace fence::test
