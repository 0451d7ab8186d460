// The arguments of fence_protect and fence_unprotect as programs bind them: what is no table, no
// column, no key and no policy. The cases that PostgreSQL has as well are in
// conformance/protect.sql.
#include "regress/sqlite/owned_log.h"
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

const std::string long_name(255, 'x');

// Given a table that could be protected by its column id.
class ProtectArgument : public ::testing::Test {
 protected:
  void SetUp() override { ASSERT_OK(db, "CREATE TABLE t(id TEXT, \"a b\" TEXT, \xc3\xa4 TEXT)"); }

  void expect_refused(const std::vector<Value>& values, const std::string& words,
                      const std::string& code = "ZF010") {
    const std::vector<std::string> before = contents(db);
    const Result result = call(db, "fence_protect", values);
    EXPECT_TRUE(refused(result, code, plain_error, code));
    EXPECT_NE(result.message.find(": " + words + "; hint: "), std::string::npos) << result.message;
    EXPECT_EQ(contents(db), before);
    EXPECT_EQ(db.value("SELECT count(*) FROM sqlite_schema WHERE tbl_name = 't'"), "1");
    EXPECT_TRUE(db.autocommit());
  }

  static Value text(const std::string& bytes) { return Value::text(bytes); }

  Database db;
  const std::vector<Value> others = {Value::null(), Value::integer(1), Value::real(1.5),
                                     Value::blob("t")};
};

TEST_F(ProtectArgument, table_that_is_no_text_is_refused) {
  for (const Value& value : others) {
    expect_refused({value, text("n"), text("[\"id\"]")}, "table name is NULL");
    EXPECT_TRUE(refused(call(db, "fence_unprotect", {value}), "ZF010", plain_error, "ZF010"));
  }
}

// The message would not be, either, and some drivers cannot read it then.
TEST_F(ProtectArgument, table_that_is_no_utf8_is_refused) {
  expect_refused({text("t\xff"), text("n"), text("[\"id\"]")}, "table name is not valid UTF-8");
  EXPECT_TRUE(refused(call(db, "fence_unprotect", {text("t\xff")}), "ZF010", plain_error, "ZF010"));
}

TEST_F(ProtectArgument, table_that_main_does_not_have_is_ZF012) {
  ASSERT_OK(db,
            "CREATE TEMP TABLE temporary(id TEXT); ATTACH ':memory:' AS aux;"
            "CREATE TABLE aux.far(id TEXT)");
  for (const std::string name : {"", "missing", "main.far", "\"t \"", "temp.temporary", "temporary",
                                 "far", "aux.far", "t\nt"}) {
    expect_refused({text(name), text("n"), text("[\"id\"]")},
                   "cannot protect this table: it does not exist in database main", "ZF012");
    EXPECT_TRUE(refused(call(db, "fence_unprotect", {text(name)}), "ZF012", plain_error, "ZF012"));
  }
  expect_refused({text(std::string("t\0t", 3)), text("n"), text("[\"id\"]")},
                 "cannot protect this table: it does not exist in database main", "ZF012");
  const Result huge = call(db, "fence_unprotect", {text(std::string(1000000, 'x'))});
  EXPECT_TRUE(refused(huge, "ZF012", plain_error, "ZF012"));
  EXPECT_LT(huge.message.size(), 4096U);
}

TEST_F(ProtectArgument, namespace_and_constant_key_are_names) {
  const Value constant = text("[]");
  for (const Value& value :
       {Value::null(), Value::integer(1), Value::real(1.5), Value::blob("n")}) {
    expect_refused({text("t"), value, text("[\"id\"]")},
                   value.type == Value::Type::null ? "namespace is NULL" : "namespace is not text");
  }
  for (const Value& value : {Value::integer(1), Value::real(1.5), Value::blob("n")}) {
    expect_refused({text("t"), text("n"), constant, value}, "constant key is not text");
  }
  for (const bool of_key : {false, true}) {
    const auto values = [&](const std::string& bytes) {
      return of_key ? std::vector<Value>{text("t"), text("n"), constant, text(bytes)}
                    : std::vector<Value>{text("t"), text(bytes), text("[\"id\"]")};
    };
    const std::string what = of_key ? "constant key" : "namespace";
    expect_refused(values(""), what + " is empty");
    expect_refused(values(std::string("a\0b", 3)), what + " contains a NUL byte");
    expect_refused(values("\xc3"), what + " is not valid UTF-8");
    const std::string longest(of_key ? 1024 : 255, 'x');
    expect_refused(values(longest + "x"),
                   what + " is longer than " + std::to_string(longest.size()) + " bytes");
    EXPECT_TRUE(succeeded(call(db, "fence_protect", values(longest))));
    EXPECT_EQ(db.value(of_key ? "SELECT key FROM fence_protected"
                              : "SELECT namespace FROM fence_protected"),
              longest);
    ASSERT_OK(db, "SELECT fence_unprotect('t')");
  }
}

TEST_F(ProtectArgument, key_columns_are_a_json_array_of_different_names) {
  for (const Value& value : others) {
    expect_refused({text("t"), text("n"), value}, "key_columns is not a JSON array");
  }
  const auto expect = [&](const std::string& json, const std::string& words) {
    SCOPED_TRACE(json.substr(0, 100));
    expect_refused({text("t"), text("n"), text(json)}, words);
  };
  for (const std::string json : {"", " ", "{}", "\"id\"", "null", "7", "id"}) {
    expect(json, "key_columns is not a JSON array");
  }
  for (const std::string json :
       {"[7]", "[1.5]", "[null]", "[true]", R"([["id"]])", R"([{"id":"id"}])"}) {
    expect(json, "element 1 of key_columns is not a string");
  }
  for (const std::string json : {R"(["id","ID"])", R"(["id","\u0069d"])", R"(["id","[id]"])"}) {
    expect(json, "element 2 of key_columns is a duplicate");
  }
  expect(R"([""])", "element 1 of key_columns is empty");
  expect("\xEF\xBB\xBF[\"id\"]", "key_columns has a byte order mark at byte 1");
  expect(R"(["id",])", "key_columns has a trailing comma at byte 6");
  expect(R"(["id\u0000"])", "key_columns has a NUL character at byte 5");
  expect(std::string("[\"id\"]\0", 7), "key_columns has more text after the array at byte 7");
  expect("[\"" + long_name + "x\"]", "element 1 of key_columns is longer than 255 bytes");
  std::string many = "[\"id\"";
  for (int i = 0; i < 100000; ++i) many += ",\"c" + std::to_string(i) + "\"";
  expect(many + "]", "key_columns has 100001 elements, but the limit is 32");
}

TEST_F(ProtectArgument, key_column_is_named_as_sqlite_names_columns) {
  expect_refused({text("t"), text("n"), text("[\"missing\"]")},
                 "cannot protect this table: column missing does not exist", "ZF012");
  for (const std::string name : {"rowid", "oid", "_rowid_", "i d", "\\\"id", "t.id"}) {
    EXPECT_TRUE(
        refused(call(db, "fence_protect", {text("t"), text("n"), text("[\"" + name + "\"]")}),
                "ZF012", plain_error, "ZF012"))
        << name;
  }
  for (const std::string json : {"[\"ID\"]", " [ \"\\u0069d\" ] ", "[\"a b\"]", "[\"\xc3\xa4\"]"}) {
    EXPECT_TRUE(succeeded(call(db, "fence_protect", {text("T"), text("n"), text(json)}))) << json;
  }
  EXPECT_EQ(db.rows("SELECT relation, key_columns FROM fence_protected"),
            std::vector<std::string>{"t|[\"\xc3\xa4\"]"})
      << "in one row, as the schema spells them";
}

TEST_F(ProtectArgument, table_and_column_may_be_spelled_as_in_sql) {
  ASSERT_OK(db, R"(CREATE TABLE "Or""der"("group" TEXT))");
  for (const std::string table : {R"(Or"der)", R"("Or""der")", R"([or"der])", R"(`Or"der`)",
                                  R"('Or"der')", R"(main."Or""der")", R"( "MAIN" . [Or"der] )"}) {
    for (const std::string column : {R"(["\"group\""])", R"(["[Group]"])", R"(["`group`"])"}) {
      ASSERT_TRUE(succeeded(call(db, "fence_protect", {text(table), text("n"), text(column)})))
          << table << column;
      EXPECT_EQ(db.rows("SELECT relation, key_columns FROM fence_protected"),
                std::vector<std::string>{R"(Or"der|["group"])"});
      EXPECT_REFUSED(db, R"(INSERT INTO "Or""der" VALUES ('k'))", "ZF005", auth);
      ASSERT_TRUE(succeeded(call(db, "fence_unprotect", {text(table)}))) << table;
    }
  }
  EXPECT_OK(db, "SELECT fence_protect('main.t', 'n', '[\"id\"]'), fence_unprotect('main.t')");
  for (const std::string table :
       {"temp.t", "other.t", "main.main.t", "\"t", "t t", "main.", "\"\""}) {
    EXPECT_TRUE(refused(call(db, "fence_protect", {text(table), text("n"), text("[\"id\"]")}),
                        "ZF012", plain_error, "ZF012"))
        << table;
  }
}

TEST_F(ProtectArgument, real_name_comes_before_what_it_spells) {
  ASSERT_OK(db, R"(CREATE TABLE "main.t"(id, "[id]"); CREATE TABLE """t"""(id))");
  ASSERT_OK(
      db, R"(SELECT fence_protect('main.t', 'n', '["[id]"]'), fence_protect('t', 'n', '["id"]'))");
  EXPECT_EQ(db.rows("SELECT relation, key_columns FROM fence_protected ORDER BY 1"),
            (std::vector<std::string>{R"(main.t|["[id]"])", R"(t|["id"])"}));
  EXPECT_REFUSED(db, R"(SELECT fence_unprotect('"t"'))", "ZF012", plain_error);
  ASSERT_OK(db, "SELECT fence_unprotect('main.t')");
  EXPECT_EQ(db.rows("SELECT relation FROM fence_protected"), std::vector<std::string>{"t"});
}

TEST_F(ProtectArgument, thirty_two_columns_and_no_more_make_a_key) {
  std::string definition = "CREATE TABLE wide(";
  std::string columns = "[";
  for (int i = 0; i < 33; ++i) {
    const std::string name = "c" + std::to_string(i);
    definition += (i == 0 ? "" : ", ") + name + " TEXT";
    if (i == 32) {
      ASSERT_OK(db, definition + ")");
      EXPECT_OK(db, protect_by("wide", columns + "]"));
    }
    columns += (i == 0 ? "\"" : ", \"") + name + "\"";
  }
  expect_refused({text("wide"), text("n"), text(columns + "]")},
                 "key_columns has 33 elements, but the limit is 32");
  std::string values = "'c'";
  std::string key = "c";
  for (int i = 1; i < 33; ++i) {
    values += ", 'c'";
    key += i < 32 ? "/c" : "";
  }
  EXPECT_EQ(key_refused(db.exec("INSERT INTO wide VALUES (" + values + ")")),
            "ZF005 '" + key + "'");
}

TEST_F(ProtectArgument, policies_are_words) {
  const std::vector<Value> before = {text("t"), text("n"), text("[\"id\"]"), Value::null()};
  const auto with = [&](const Value& by, const Value& subscriber) {
    std::vector<Value> values = before;
    values.push_back(by);
    values.push_back(subscriber);
    return values;
  };
  std::vector<Value> bad = others;
  for (const std::string word : {"", "Epoch", "epoch ", "REFUSE", "applyx"})
    bad.push_back(text(word));
  bad.push_back(text(std::string("epoch\0", 6)));
  bad.push_back(text(std::string("refuse\0", 7)));
  for (const Value& value : bad) {
    expect_refused(with(value, text("refuse")), "unrecognized value for argument \"by\"");
    expect_refused(with(text("epoch"), value), "unrecognized value for subscriber");
  }
  expect_refused(with(text("shard"), text("refuse")),
                 "table \"t\" cannot be protected by shard because namespace \"n\" is not bound to "
                 "a shard space",
                 "ZF012");
  expect_refused(with(text("epoch"), text("apply")),
                 "subscriber must be 'refuse' because SQLite has no logical replication", "ZF012");
  for (const std::string word : {"any", "delegation", "epoch"}) {
    EXPECT_TRUE(succeeded(call(db, "fence_protect", with(text(word), text("refuse")))));
  }
}

TEST(ProtectArgumentMemory, json_of_a_megabyte_is_refused_at_once) {
  Database db;
  ASSERT_OK(db, "CREATE TABLE t(id TEXT)");
  const std::string spaces(1000000, ' ');
  EXPECT_OK(db, protect_by("t", "[" + spaces + "\"id\"" + spaces + "]"));
  EXPECT_EQ(db.value("SELECT key_columns FROM fence_protected"), "[\"id\"]");
}

}  // namespace
}  // namespace fence::test
