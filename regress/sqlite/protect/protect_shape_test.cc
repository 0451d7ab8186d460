// Which tables fence_protect takes, what it makes on them, and the rows that REPLACE deletes.
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

class Shape : public ::testing::Test {
 protected:
  void SetUp() override {
    for (const char* key : {"a", "b"}) ASSERT_OK(db, claim(key, 1, w1));
  }
  // Makes the table and protects it by its column k.
  Result protect_made(const std::string& definition, const std::string& columns = "[\"k\"]") {
    EXPECT_OK(db, "DROP TABLE IF EXISTS t; CREATE TABLE t" + definition);
    return db.exec(protect_by("t", columns));
  }
  std::string fault(const std::string& definition, const std::string& more = "",
                    const std::string& columns = "[\"k\"]") {
    EXPECT_OK(db, "DROP TABLE IF EXISTS t; CREATE TABLE t" + definition + ";" + more);
    const Result result = db.exec(protect_by("t", columns));
    if (result.ok()) {
      EXPECT_OK(db, unprotect("t"));
      return "";
    }
    EXPECT_TRUE(refused(result, "ZF012", plain_error, "ZF012"));
    EXPECT_EQ(db.value("SELECT count(*) FROM sqlite_schema WHERE name GLOB 'fence_p_*'"), "0");
    return key_refused(result).substr(6);
  }
  std::string parts(const std::string& table = "t") {
    return db.value("SELECT group_concat(substr(name, length('fence_p_" + table +
                    "_') + 1), ' ') FROM (SELECT name FROM sqlite_schema WHERE tbl_name = " +
                    quoted(table) + " AND name GLOB 'fence_p_*' ORDER BY name)");
  }

  Database db;
};

TEST_F(Shape, of_what_is_no_table_of_the_application_is_refused) {
  ASSERT_OK(db,
            "CREATE TABLE t(k); CREATE VIEW seen AS SELECT k FROM t;"
            "CREATE VIRTUAL TABLE found USING fts5(k);"
            "CREATE TABLE counted(k INTEGER PRIMARY KEY AUTOINCREMENT); ANALYZE");
  const struct {
    const char* name;
    const char* why;
  } tables[] = {{"seen", "it is a view"},
                {"found", "it is a virtual table"},
                {"sqlite_sequence", "it is an internal table of SQLite"},
                {"sqlite_schema", "it does not exist in database main"},
                {"fence_oplog_v1", "it is an internal table of Fence"},
                {"fence_protected_v1", "it is an internal table of Fence"},
                {"FENCE_meta_v1", "it is an internal table of Fence"},
                {"fence", "it is a virtual table"},
                {"oplog_entries", "it is a view"}};
  for (const auto& one : tables) {
    const Result result = db.exec(protect_by(one.name, "[\"k\"]"));
    EXPECT_TRUE(refused(result, "ZF012", plain_error, "ZF012")) << one.name;
    EXPECT_NE(result.message.find(std::string("cannot protect this table: ") + one.why + ";"),
              std::string::npos)
        << one.name << ": " << result.message;
  }
}

TEST_F(Shape, through_which_replace_deletes_unseen_is_refused) {
  const std::string why = "cannot protect this table: ";
  EXPECT_EQ(fault("(k, u)", "CREATE UNIQUE INDEX part ON t(u) WHERE u > 0"),
            why + "its partial unique index \"part\" lets REPLACE delete rows unchecked");
  EXPECT_EQ(fault("(k, u)", "CREATE UNIQUE INDEX expr ON t(abs(u))"),
            why + "its unique expression index \"expr\" lets REPLACE delete rows unchecked");
  EXPECT_EQ(fault("(k, u, g AS (u + 1) UNIQUE)"),
            why +
                "its unique expression index \"sqlite_autoindex_t_1\" lets REPLACE delete rows "
                "unchecked");
  for (const std::string varying :
       {"(random())", "(1 + abs(random()) % 3)", "('' || random())", "(x'61' || random())",
        "CURRENT_TIME", "CURRENT_TIMESTAMP", "(1e1 + random())", "('it''s' || random())"}) {
    EXPECT_EQ(fault("(k, u NOT NULL DEFAULT " + varying + " UNIQUE)"),
              why + "its unique column \"u\" is NOT NULL with a non-constant DEFAULT");
  }
  // Rows that are equal there have one key; a constant key is everybody's.
  EXPECT_EQ(fault("(k, u)", "CREATE UNIQUE INDEX part ON t(k, u) WHERE u > 0"), "");
  EXPECT_EQ(fault("(k, u)", "CREATE UNIQUE INDEX expr ON t(abs(u), k)"), "");
  EXPECT_EQ(fault("(k, u)", "CREATE INDEX part ON t(u) WHERE u > 0"), "") << "not unique";
  EXPECT_EQ(fault("(k, u)", "CREATE UNIQUE INDEX other ON t(k COLLATE NOCASE) WHERE u > 0"),
            why + "its partial unique index \"other\" lets REPLACE delete rows unchecked")
      << "'a' and 'A' are two keys";
  for (const char* constant :
       {"7", "-7", "+7", "1.5", ".5", "'it''s'", "x'61'", "NULL", "TRUE", "0x10", "1e3"}) {
    EXPECT_EQ(fault(std::string("(k, u NOT NULL DEFAULT ") + constant + " UNIQUE)"), "")
        << constant;
  }
}

TEST_F(Shape, key_column_that_cannot_be_is_refused) {
  const std::string why = "cannot protect this table: ";
  EXPECT_EQ(fault("(k, g AS (k))", "", "[\"g\"]"),
            why + "its key column \"g\" is a generated column");
  EXPECT_EQ(fault("(k, g AS (k) STORED)", "", "[\"g\"]"),
            why + "its key column \"g\" is a generated column");
  EXPECT_EQ(fault("(k, v)", "", "[\"k\", \"none\"]"), why + "column none does not exist");
  EXPECT_EQ(fault("(rowid, oid, _rowid_, k)"),
            why + "its columns hide all three names of the rowid");
}

TEST_F(Shape, tells_which_triggers_are_needed) {
  ASSERT_TRUE(succeeded(protect_made("(k TEXT PRIMARY KEY) WITHOUT ROWID")));
  EXPECT_EQ(parts(), "delete insert move update") << "what is unique is the key";
  ASSERT_TRUE(succeeded(protect_made("(k TEXT PRIMARY KEY)")));
  EXPECT_EQ(parts(), "delete displace insert move noblob number replace update") << "and the rowid";
  ASSERT_TRUE(succeeded(protect_made("(k INTEGER PRIMARY KEY, v)")));
  EXPECT_EQ(parts(), "delete insert move noblob number update");
  ASSERT_TRUE(succeeded(protect_made("(k INTEGER PRIMARY KEY, u UNIQUE)")));
  EXPECT_EQ(parts(), "delete displace insert move noblob number replace update");
  ASSERT_OK(db, protect("t", "'[]', 'a'"));
  EXPECT_EQ(parts(), "delete insert noblob update")
      << "rows of one key cannot move or be taken away";
  ASSERT_OK(db, unprotect("t"));
  EXPECT_EQ(parts(), "NULL") << "all gone";
}

TEST_F(Shape, with_names_that_need_quotes_works_as_others_do) {
  for (const std::string name :
       {"select", "a b", "it's", "\"", "\xc3\xa4", "%q%s", "a.b", "[x]", "--", "'"}) {
    SCOPED_TRACE(name);
    std::string table = "\"";
    for (const char c : name) table += c == '"' ? "\"\"" : std::string(1, c);
    table += "\"";
    ASSERT_OK(db, "CREATE TABLE " + table + "(" + table + " TEXT, u UNIQUE)");
    const std::string json = name == "\"" ? R"(["\""])" : "[\"" + name + "\"]";
    ASSERT_OK(db, "SELECT fence_protect(" + quoted(name) + ", 'n', " + quoted(json) + ")");
    EXPECT_REFUSED(db, "INSERT INTO " + table + " VALUES ('a', 1)", "ZF005", auth);
    ASSERT_OK(db, "BEGIN;" + assert_key("a") + "; INSERT INTO " + table + " VALUES ('a', 1)");
    EXPECT_REFUSED(db, "UPDATE " + table + " SET " + table + " = 'b'", "ZF005", auth);
    EXPECT_OK(db, "REPLACE INTO " + table + " VALUES ('a', 1); COMMIT");
    EXPECT_EQ(db.value("SELECT relation FROM fence_protected"), name);
    EXPECT_OK(db, "SELECT fence_unprotect(" + quoted(name) + "); DROP TABLE " + table);
  }
  EXPECT_EQ(db.value("SELECT count(*) FROM sqlite_schema WHERE name GLOB 'fence_p_*'"), "0");
}

// Tables in which 'b' has a row that each of the statements would delete without any trigger.
TEST_F(Shape, of_any_kind_keeps_the_rows_that_replace_would_delete) {
  const std::string definitions[] = {
      "(k TEXT, id INTEGER PRIMARY KEY, u UNIQUE, v)",
      "(k TEXT, id TEXT PRIMARY KEY, u UNIQUE, v)",
      "(k TEXT, id INTEGER PRIMARY KEY DESC, u UNIQUE, v)",
      "(k TEXT, id INTEGER PRIMARY KEY, u INTEGER UNIQUE ON CONFLICT REPLACE, v)",
      "(k TEXT, id, u, v, PRIMARY KEY (id, k), UNIQUE (u)) WITHOUT ROWID",
      "(k TEXT, id PRIMARY KEY, u UNIQUE, v) WITHOUT ROWID",
      "(k TEXT, id COLLATE NOCASE PRIMARY KEY, u TEXT COLLATE NOCASE UNIQUE, v)",
      "(k TEXT, id INTEGER PRIMARY KEY AUTOINCREMENT, u NOT NULL DEFAULT 2 UNIQUE, v)"};
  const char* const attempts[] = {
      "REPLACE INTO t VALUES ('a', 3, 2, 9)",
      "INSERT OR REPLACE INTO t VALUES ('a', 3, 2, 9)",
      "UPDATE OR REPLACE t SET u = 2 WHERE k = 'a'",
      "UPDATE OR REPLACE t SET id = 5, u = 2 WHERE k = 'a'",
      "INSERT INTO t VALUES ('a', 3, 2, 9) ON CONFLICT DO NOTHING",
      "INSERT INTO t VALUES ('a', 3, 2, 9) ON CONFLICT(u) DO UPDATE SET v = 9",
      "INSERT OR IGNORE INTO t VALUES ('a', 3, 2, 9)"};
  for (const std::string& definition : definitions) {
    SCOPED_TRACE(definition);
    ASSERT_OK(db, "DROP TABLE IF EXISTS t; CREATE TABLE t" + definition +
                      "; INSERT INTO t VALUES ('a', 1, 1, 0), ('b', 2, 2, 0);" +
                      protect_by("t", "[\"k\"]"));
    for (const bool recursive : {false, true}) {
      ASSERT_OK(db, std::string("PRAGMA recursive_triggers = ") + (recursive ? "ON" : "OFF"));
      ASSERT_OK(db, "BEGIN;" + assert_key("a"));
      for (const char* attempt : attempts) {
        const Result result = db.exec(attempt);
        EXPECT_TRUE(refused(result, "ZF005", auth, "ZF005")) << attempt;
        EXPECT_EQ(detail(result, "key"), "b") << attempt;
      }
      ASSERT_OK(db, "COMMIT");
      EXPECT_EQ(db.rows("SELECT k, id, u, v FROM t ORDER BY k"),
                (std::vector<std::string>{"a|1|1|0", "b|2|2|0"}));
    }
    ASSERT_OK(db, "BEGIN;" + assert_keys("[\"a\", \"b\"]") +
                      "; REPLACE INTO t VALUES ('a', 3, 2, 9); COMMIT");
    EXPECT_EQ(db.rows("SELECT k, id, u, v FROM t ORDER BY u"),
              (std::vector<std::string>{"a|1|1|0", "a|3|2|9"}))
        << "with both keys it is the statement that it is";
  }
}

TEST_F(Shape, with_a_rowid_keeps_the_row_whose_number_is_taken) {
  ASSERT_OK(db, "CREATE TABLE t(k TEXT); INSERT INTO t(rowid, k) VALUES (1, 'a'), (2, 'b');" +
                    protect_by("t", "[\"k\"]") + "; BEGIN;" + assert_key("a"));
  for (const char* attempt : {"REPLACE INTO t(rowid, k) VALUES (2, 'a')",
                              "INSERT OR REPLACE INTO t(oid, k) VALUES (2, 'a')",
                              "UPDATE OR REPLACE t SET rowid = 2 WHERE k = 'a'",
                              "UPDATE OR REPLACE t SET _rowid_ = 2 WHERE k = 'a'"}) {
    EXPECT_REFUSED(db, attempt, "ZF005", auth);
  }
  EXPECT_REFUSED(db, "INSERT INTO t(rowid, k) VALUES (-1, 'a')", "ZF012", plain_error);
  EXPECT_OK(
      db, "REPLACE INTO t(rowid, k) VALUES (1, 'a'), (3, 'a'); INSERT INTO t VALUES ('a'); COMMIT");
  EXPECT_EQ(db.rows("SELECT rowid, k FROM t"),
            (std::vector<std::string>{"1|a", "2|b", "3|a", "4|a"}));
}

TEST_F(Shape, with_sixty_unique_indexes_is_protected_by_all_of_them) {
  std::string definition = "(k TEXT";
  std::string row_a = "'a'";
  std::string row_b = "'b'";
  for (int i = 0; i < 60; ++i) {
    definition += ", u" + std::to_string(i) + " UNIQUE";
    row_a += ", 'a" + std::to_string(i) + "'";
    row_b += ", 'b" + std::to_string(i) + "'";
  }
  ASSERT_OK(db, "CREATE TABLE t" + definition + "); INSERT INTO t VALUES (" + row_a + "), (" +
                    row_b + ");" + protect_by("t", "[\"k\"]") + "; BEGIN;" + assert_key("a"));
  for (int i = 0; i < 60; i += 7) {
    const std::string u = "u" + std::to_string(i);
    EXPECT_REFUSED(db,
                   "UPDATE OR REPLACE t SET " + u + " = 'b" + std::to_string(i) + "' WHERE k = 'a'",
                   "ZF005", auth);
    EXPECT_REFUSED(db, "REPLACE INTO t(k, " + u + ") VALUES ('a', 'b" + std::to_string(i) + "')",
                   "ZF005", auth);
  }
  EXPECT_OK(db, "UPDATE OR REPLACE t SET u59 = 'new' WHERE k = 'a'; COMMIT");
}

TEST_F(Shape, strict_and_without_rowid_is_as_good) {
  ASSERT_TRUE(succeeded(protect_made(
      "(k TEXT NOT NULL, n INTEGER NOT NULL, PRIMARY KEY (k, n)) STRICT, WITHOUT ROWID",
      "[\"k\", \"n\"]")));
  EXPECT_EQ(parts(), "delete insert move update");
  ASSERT_OK(
      db, claim("a/1", 1, w1) + "; BEGIN;" + assert_key("a/1") + "; INSERT INTO t VALUES ('a', 1)");
  EXPECT_REFUSED(db, "INSERT INTO t VALUES ('a', 2)", "ZF005", auth);
  EXPECT_REFUSED(db, "UPDATE t SET n = 2", "ZF005", auth);
  EXPECT_OK(db, "REPLACE INTO t VALUES ('a', 1); DELETE FROM t; COMMIT");
}

}  // namespace
}  // namespace fence::test
