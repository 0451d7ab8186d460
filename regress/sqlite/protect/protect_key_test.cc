// The key of a row, of whatever a column of SQLite can hold, and the key that opens it.
#include "regress/sqlite/owned_log.h"
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

// Given tables with one key column of each affinity.
class RowKey : public ::testing::Test {
 protected:
  void SetUp() override {
    for (const std::string type : {"", "TEXT", "INTEGER", "REAL", "NUMERIC", "BLOB"}) {
      const std::string table = "t" + type;
      ASSERT_OK(db, "CREATE TABLE " + table + "(id " + type + ", v)");
      ASSERT_OK(db, protect_by(table, "[\"id\"]"));
    }
  }
  // The key of a row with that value: what the refusal of the INSERT names. Asserted, it opens
  // the row, to INSERT, UPDATE and DELETE.
  std::string key_of(const std::string& value, const std::string& type = "") {
    const std::string table = "t" + type;
    const std::string insert = "INSERT INTO " + table + "(id) VALUES (" + value + ")";
    const Result result = db.exec(insert);
    const std::string answer = key_refused(result);
    if (answer.rfind("ZF005", 0) == 0) {
      const std::string key = detail(result, "key");
      EXPECT_OK(db, claim(key, 1, w1));
      EXPECT_OK(db, "BEGIN;" + assert_key(key) + ";" + insert + "; UPDATE " + table + " SET v = 1");
      EXPECT_OK(db, "DELETE FROM " + table + "; COMMIT");
    }
    return answer;
  }

  Database db;
};

TEST_F(RowKey, of_an_integer_is_its_digits) {
  for (const std::string number : {"0", "5", "-5", "9007199254740993", "-9007199254740993",
                                   "9223372036854775807", "-9223372036854775808"}) {
    EXPECT_EQ(key_of(number), "ZF005 '" + number + "'");
    EXPECT_EQ(key_of(number, "INTEGER"), "ZF005 '" + number + "'");
    EXPECT_EQ(key_of(number, "NUMERIC"), "ZF005 '" + number + "'");
    EXPECT_EQ(key_of(quoted(number)), "ZF005 '" + number + "'") << "the type leaves no trace";
    EXPECT_EQ(key_of(quoted(number), "TEXT"), "ZF005 '" + number + "'");
    EXPECT_EQ(key_of(number, "TEXT"), "ZF005 '" + number + "'") << "which the column makes a text";
    EXPECT_EQ(key_of(quoted(number), "INTEGER"), "ZF005 '" + number + "'");
  }
  EXPECT_EQ(key_of("TRUE"), "ZF005 '1'");
}

TEST_F(RowKey, of_a_real_is_that_of_the_integer_it_is_or_none) {
  const std::string none =
      "ZF010 key of the row is a REAL that is not a whole number within 2^53-1";
  EXPECT_EQ(key_of("5.0"), "ZF005 '5'");
  EXPECT_EQ(key_of("-5.0"), "ZF005 '-5'");
  EXPECT_EQ(key_of("0.0"), "ZF005 '0'");
  EXPECT_EQ(key_of("-0.0"), "ZF005 '0'");
  EXPECT_EQ(key_of("5", "REAL"), "ZF005 '5'");
  EXPECT_EQ(key_of("9007199254740991.0"), "ZF005 '9007199254740991'");
  EXPECT_EQ(key_of("-9007199254740991.0"), "ZF005 '-9007199254740991'");
  EXPECT_EQ(key_of("9007199254740991", "REAL"), "ZF005 '9007199254740991'");
  for (const std::string real : {"9007199254740992.0", "-9007199254740992.0", "5.5", "1e18",
                                 "1e999", "-1e999", "9223372036854775808", "1e-300"}) {
    EXPECT_EQ(key_of(real), none) << real;
    EXPECT_EQ(key_of(real, "REAL"), none) << real;
  }
  EXPECT_EQ(key_of("9007199254740992", "REAL"), none) << "as a REAL it could be its neighbour";
  EXPECT_EQ(key_of("5.0", "TEXT"), "ZF005 '5.0'") << "a column of texts holds this text";
  EXPECT_EQ(key_of("'5.0'"), "ZF005 '5.0'");
  EXPECT_EQ(key_of("'5.0'", "INTEGER"), "ZF005 '5'");
  EXPECT_EQ(key_of("'5.5'", "NUMERIC"), none);
}

TEST_F(RowKey, of_a_text_is_its_bytes) {
  for (const std::string text : {" ", "a", "A", " a", "a ", "05", "+5", "NULL", "\xc3\xa4",
                                 "a\xcc\x88", "\xf0\x9f\x94\x92", "a/b", "a\\b", "\n", "%s", "'"}) {
    EXPECT_EQ(key_of(quoted(text)), "ZF005 '" + text + "'");
    EXPECT_EQ(key_of(quoted(text), "TEXT"), "ZF005 '" + text + "'");
  }
  const std::string longest(1024, 'x');
  EXPECT_EQ(key_of(quoted(longest)), "ZF005 '" + longest + "'");
}

TEST_F(RowKey, that_nobody_can_own_is_ZF010_and_says_why) {
  for (const std::string type : {"", "TEXT", "BLOB"}) {
    SCOPED_TRACE(type);
    EXPECT_EQ(key_of("NULL", type), "ZF010 key of the row is NULL");
    EXPECT_EQ(key_of("''", type), "ZF010 key of the row is empty");
    EXPECT_EQ(key_of("x'61'", type), "ZF010 key of the row is a BLOB");
    EXPECT_EQ(key_of("x''", type), "ZF010 key of the row is a BLOB");
    EXPECT_EQ(key_of("'a' || char(0)", type), "ZF010 key of the row contains a NUL byte");
    EXPECT_EQ(key_of("CAST(x'ff' AS TEXT)", type), "ZF010 key of the row is not valid UTF-8");
    EXPECT_EQ(key_of("CAST(x'eda080' AS TEXT)", type), "ZF010 key of the row is not valid UTF-8");
    EXPECT_EQ(key_of("hex(zeroblob(513))", type), "ZF010 key of the row is longer than 1024 bytes");
    EXPECT_EQ(key_of("hex(zeroblob(1000000))", type),
              "ZF010 key of the row is longer than 1024 bytes");
  }
}

// Values that a program binds, not the parser's.
TEST_F(RowKey, of_what_a_driver_binds) {
  const auto bound = [&](const Value& value) {
    return key_refused(run(db, "INSERT INTO t(id) VALUES (?)", {value}));
  };
  EXPECT_EQ(bound(Value::real(5)), "ZF005 '5'");
  EXPECT_EQ(bound(Value::integer(5)), "ZF005 '5'");
  EXPECT_EQ(bound(Value::text("5")), "ZF005 '5'");
  EXPECT_EQ(bound(Value::text(std::string("5\0", 2))), "ZF010 key of the row contains a NUL byte");
  EXPECT_EQ(bound(Value::blob("5")), "ZF010 key of the row is a BLOB");
  EXPECT_EQ(bound(Value::null()), "ZF010 key of the row is NULL");
}

TEST_F(RowKey, that_was_none_before_the_table_was_protected_keeps_the_row_as_it_is) {
  ASSERT_OK(db, "CREATE TABLE old(id, v); INSERT INTO old VALUES (NULL, 0), ('', 0), (x'', 0)");
  ASSERT_OK(db, claim("k", 1, w1) + ";" + protect_by("old", "[\"id\"]"));
  ASSERT_OK(db, "BEGIN;" + assert_key("k"));
  EXPECT_REFUSED(db, "UPDATE old SET v = 1", "ZF010", plain_error);
  EXPECT_REFUSED(db, "UPDATE old SET id = 'k'", "ZF010", plain_error);
  EXPECT_REFUSED(db, "DELETE FROM old", "ZF010", plain_error);
  EXPECT_OK(db, "INSERT INTO old VALUES ('k', 1); COMMIT");
  EXPECT_OK(db,
            unprotect("old") + "; DELETE FROM old WHERE v = 0;" + protect_by("old", "[\"id\"]"));
}

TEST_F(RowKey, of_several_columns_is_fence_key_of_them) {
  ASSERT_OK(db, "CREATE TABLE two(a, b, v);" + protect_by("two", R"(["a", "b"])"));
  const auto key = [&](const std::string& values) {
    return key_refused(db.exec("INSERT INTO two(a, b) VALUES (" + values + ")"));
  };
  EXPECT_EQ(key("7, 'x'"), "ZF005 '7/x'");
  EXPECT_EQ(key("'7', 7.0"), "ZF005 '7/7'");
  EXPECT_EQ(key("'a/b', 'c\\'"), "ZF005 'a\\/b/c\\\\'");
  EXPECT_EQ(key("'', ''"), "ZF005 '/'");
  EXPECT_EQ(key("1, NULL"), "ZF010 key column 2 is NULL");
  EXPECT_EQ(key("x'', 1"), "ZF010 key column 1 has a type that is not supported in keys");
  EXPECT_EQ(key("hex(zeroblob(256)), hex(zeroblob(256))"),
            "ZF010 composite key is longer than 1024 bytes");
  ASSERT_OK(db, protect_by("two", R"(["b", "a"])"));
  EXPECT_EQ(key("7, 'x'"), "ZF005 'x/7'") << "in the order of the call";
  ASSERT_OK(db, claim("x/7", 1, w1) + "; BEGIN;" + assert_key("x/7") +
                    "; INSERT INTO two VALUES (7, 'x', 1), ('7', 'x', 2)");
  EXPECT_REFUSED(db, "UPDATE two SET a = 8 WHERE v = 1", "ZF005", auth);
  EXPECT_REFUSED(db, "UPDATE two SET b = 'y' WHERE v = 1", "ZF005", auth);
  EXPECT_OK(db, "UPDATE two SET v = 3, a = 7.0, b = 'x'; COMMIT");
}

TEST_F(RowKey, constant_is_of_every_row) {
  for (const std::string key : {"k", "it's \"k\"", "\xf0\x9f\x94\x92", "%q %s", "]", "a\nb"}) {
    ASSERT_OK(db, "CREATE TABLE c(v);" + protect("c", "'[]', " + quoted(key)));
    EXPECT_EQ(key_refused(db.exec("INSERT INTO c VALUES (NULL)")), "ZF005 '" + key + "'");
    ASSERT_OK(db, claim(key, 1, w1) + "; BEGIN;" + assert_key(key) +
                      "; INSERT INTO c VALUES (1), (NULL), (x''); UPDATE c SET v = 2;"
                      "DELETE FROM c WHERE v = 2; COMMIT; DROP TABLE c;" +
                      unprotect("c"));
  }
}

// A column that is another name of the rowid has its number only when the row is there.
TEST_F(RowKey, of_the_rowid_is_the_number_that_the_row_gets) {
  ASSERT_OK(
      db, "CREATE TABLE numbered(id INTEGER PRIMARY KEY, v);" + protect_by("numbered", "[\"id\"]"));
  EXPECT_EQ(key_refused(db.exec("INSERT INTO numbered(v) VALUES (1)")), "ZF005 '1'");
  EXPECT_EQ(key_refused(db.exec("INSERT INTO numbered VALUES (NULL, 1)")), "ZF005 '1'");
  EXPECT_EQ(key_refused(db.exec("INSERT INTO numbered VALUES (-1, 1)")), "ZF005 '-1'")
      << "also -1, where the number is the key";
  ASSERT_OK(db, claim("1", 1, w1) + ";" + claim("-1", 1, w1) + "; BEGIN;" +
                    assert_keys(R"(["1", "-1"])") +
                    "; INSERT INTO numbered(v) VALUES (1); INSERT INTO numbered VALUES (-1, 1)");
  EXPECT_REFUSED(db, "INSERT INTO numbered(v) VALUES (2)", "ZF005", auth);
  for (const std::string name : {"id", "rowid", "oid", "_rowid_"}) {
    EXPECT_EQ(key_refused(db.exec("INSERT INTO numbered(" + name + ") VALUES ('7')")), "ZF005 '7'");
    EXPECT_REFUSED(db, "UPDATE numbered SET " + name + " = 5 WHERE id = 1", "ZF005", auth);
    EXPECT_REFUSED(db, "UPDATE OR REPLACE numbered SET " + name + " = 5 WHERE id = 1", "ZF005",
                   auth);
  }
  ASSERT_OK(db, "UPDATE numbered SET id = 1.0 WHERE id = '1'; COMMIT; BEGIN;" + assert_key("1"));
  EXPECT_EQ(key_refused(db.exec("UPDATE OR REPLACE numbered SET id = -1 WHERE id = 1")),
            "ZF005 '-1'");
  ASSERT_OK(db, "COMMIT");
}

// The row is looked at before it comes: what REPLACE would put in the place of a NULL is not there.
TEST_F(RowKey, may_be_a_default_and_no_null_that_replace_would_fill) {
  ASSERT_OK(db, "CREATE TABLE filled(id TEXT NOT NULL DEFAULT 'k', v);" +
                    protect_by("filled", "[\"id\"]"));
  EXPECT_EQ(key_refused(db.exec("INSERT INTO filled(v) VALUES (1)")), "ZF005 'k'");
  ASSERT_OK(db, claim("k", 1, w1) + "; BEGIN;" + assert_key("k"));
  for (const char* filling :
       {"INSERT OR REPLACE INTO filled VALUES (NULL, 1)", "REPLACE INTO filled VALUES (NULL, 1)"}) {
    EXPECT_EQ(key_refused(db.exec(filling)), "ZF010 key of the row is NULL");
  }
  ASSERT_OK(db, "INSERT INTO filled(v) VALUES (1)");
  EXPECT_EQ(key_refused(db.exec("UPDATE OR REPLACE filled SET id = NULL")),
            "ZF010 key of the row is NULL");
  EXPECT_OK(db, "COMMIT");
  EXPECT_EQ(db.rows("SELECT id, v FROM filled"), std::vector<std::string>{"k|1"});
}

}  // namespace
}  // namespace fence::test
