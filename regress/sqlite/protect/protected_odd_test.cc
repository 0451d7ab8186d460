// Odd input of protected tables: very long and very many names, JSON that is none, low limits of
// the connection, and memory that runs out.
#include <filesystem>

#include "regress/sqlite/failing_memory.h"
#include "regress/sqlite/protected_scene.h"

namespace fence::test {
namespace {

class ProtectedOdd : public ProtectedScene {
 protected:
  Database db{path, Setup::loaded};
};

TEST_F(ProtectedOdd, X_very_long_names) {
  const std::string table(100000, 'n');
  const std::string column(255, 'c');
  ASSERT_OK(db, "CREATE TABLE " + table + "(" + column +
                    " TEXT, u UNIQUE);"
                    "INSERT INTO " +
                    table +
                    " VALUES ('theirs', 1), ('mine', 2);"
                    "SELECT fence_protect('" +
                    table + "', 'n', '[\"" + column + "\"]')");
  expect_guarded(db, "DELETE FROM " + table);
  expect_guarded(db, "REPLACE INTO " + table + " VALUES ('mine', 1)");
  const Result result = db.exec("DELETE FROM " + table);
  EXPECT_LT(result.message.size(), 4096u);
  EXPECT_REFUSED(db, "SELECT fence_protect('" + table + "', 'n', '[\"" + column + "c\"]')", "ZF010",
                 plain_error);
  ASSERT_OK(db, "SELECT fence_unprotect('" + table + "')");
}

// The limit of a connection may be lower than what the table has: it was made by another.
TEST_F(ProtectedOdd, X_two_thousand_columns_and_a_connection_that_allows_few) {
  std::string columns;
  for (int i = 1; i < 2000; ++i) {
    columns += ", c" + std::to_string(i) + (i % 200 == 0 ? " UNIQUE" : "");
  }
  make("CREATE TABLE t(owner TEXT" + columns +
       "); INSERT INTO t(owner, c200) VALUES ('theirs', 1),"
       " ('mine', 2)");
  ASSERT_EQ(db.value("SELECT count(*) FROM t"), "2") << "the schema is read under usual limits";
  for (const int limit : {40, 8, 3}) {
    sqlite3_limit(db.get(), SQLITE_LIMIT_COLUMN, limit);
    SCOPED_TRACE(limit);
    ASSERT_OK(db, "BEGIN;" + assert_mine);
    EXPECT_OK(db, "UPDATE t SET c1 = 1 WHERE owner = 'mine'");
    EXPECT_REFUSED(db, "UPDATE t SET c1 = 1", "ZF005", auth);
    EXPECT_REFUSED(db, "UPDATE OR REPLACE t SET c200 = 1 WHERE owner = 'mine'", "ZF005", auth);
    EXPECT_OK(db, "COMMIT");
    sqlite3_limit(db.get(), SQLITE_LIMIT_COLUMN, 2000);
    EXPECT_OK(db, "CREATE TABLE again(x); DROP TABLE again") << "so that it is compared once more";
  }
}

TEST_F(ProtectedOdd, X_other_limits_shut_it_or_change_nothing) {
  make_usual();
  const std::vector<std::string> before = all_rows();
  for (const int limit : {SQLITE_LIMIT_EXPR_DEPTH, SQLITE_LIMIT_FUNCTION_ARG, SQLITE_LIMIT_VDBE_OP,
                          SQLITE_LIMIT_TRIGGER_DEPTH, SQLITE_LIMIT_VARIABLE_NUMBER,
                          SQLITE_LIMIT_COMPOUND_SELECT, SQLITE_LIMIT_LIKE_PATTERN_LENGTH}) {
    for (const int value : {0, 1, 2, 3, 5}) {
      Database low(path, Setup::loaded);
      sqlite3_limit(low.get(), limit, value);
      for (const char* write : {"INSERT INTO t(owner) VALUES ('theirs')", "DELETE FROM t",
                                "REPLACE INTO t VALUES (1, 'mine', 'b', 'x')",
                                "UPDATE t SET owner = 'theirs' WHERE id = 2"}) {
        low.exec("BEGIN;" + assert_mine);
        EXPECT_FALSE(low.exec(write).ok()) << limit << " " << value << " " << write;
        if (!low.autocommit()) {
          low.exec("COMMIT");
        }
        EXPECT_EQ(all_rows(), before);
      }
    }
  }
}

TEST_F(ProtectedOdd, X_key_columns_that_are_no_list_of_different_names) {
  ASSERT_OK(db, "CREATE TABLE t(\"a\"\"b\", \"[\", \"{\"\"x\"\":1}\", \"\xc3\xa4\", owner)");
  for (const char* columns : {"'owner'",
                              "''",
                              "'null'",
                              "'{}'",
                              "'\"owner\"'",
                              "'[\"owner\"'",
                              "'[\"owner\",]'",
                              "'[owner]'",
                              "'[\"owner\",\"owner\"]'",
                              "'[\"owner\",\"OWNER\"]'",
                              "'[1]'",
                              "'[null]'",
                              "'[true]'",
                              "'[[\"owner\"]]'",
                              "'[{\"owner\":1}]'",
                              "'[\"\"]'",
                              "'[\"owner\"] x'",
                              "'[\"own\\u0000er\"]'",
                              "char(91, 0, 93)",
                              "x'5b5d'",
                              "NULL",
                              "1",
                              "'[''owner'']'",
                              "'[\"owner\"/**/]'",
                              "'[]'"}) {
    const Result result = db.exec(std::string("SELECT fence_protect('t', 'n', ") + columns + ")");
    EXPECT_TRUE(refused(result, "ZF010", plain_error, "ZF010")) << columns;
  }
  std::string many;
  for (int i = 0; i < 33; ++i) {
    many += (i == 0 ? "\"c" : ",\"c") + std::to_string(i) + "\"";
  }
  EXPECT_REFUSED(db, "SELECT fence_protect('t', 'n', '[" + many + "]')", "ZF010", plain_error);
  for (const char* columns : {R"(["a\"b"])", R"(["["])", R"(["{\"x\":1}"])", R"(["\u00e4"])",
                              R"( [ "own\u0065r" ] )", R"(["OWNER", "a\"b", "[", "ä"])"}) {
    EXPECT_OK(db, "SELECT fence_protect('t', 'n', " + quoted(columns) + ")");
    EXPECT_REFUSED(db, "INSERT INTO t VALUES (1, 2, 3, 4, 5)", "ZF005", auth) << columns;
  }
  EXPECT_OK(db, "SELECT fence_unprotect('T')");
}

// Each allocation fails once: the statement fails or does all that it should, and never writes
// what it may not.
TEST(ProtectedMemory, X_when_it_runs_out_no_row_of_another_key_changes) {
  FailingMemory memory;
  TemporaryDirectory directory;
  const std::string path = directory.file("fence.db");
  {
    Database db(path);
    ASSERT_OK(db, claim("mine", 1, w1) + ";" + claim("theirs", 2, w2));
    ASSERT_OK(db,
              "PRAGMA synchronous = OFF;"
              "CREATE TABLE t(owner TEXT, tag UNIQUE);"
              "INSERT INTO t VALUES ('theirs', 1), ('mine', 2);"
              "SELECT fence_protect('t', 'n', '[\"owner\"]')");
  }
  for (const char* write : {"REPLACE INTO t VALUES ('mine', 1)", "UPDATE t SET tag = tag + 1",
                            "DELETE FROM t", "INSERT INTO t VALUES ('theirs', 3)"}) {
    bool failed = true;
    for (int allocations = 0; failed && allocations < 5000; allocations += 1 + allocations / 40) {
      Database db(path, Setup::loaded);
      ASSERT_OK(db, "PRAGMA synchronous = OFF; BEGIN");
      memory.fail_after(allocations, allocations % 2 == 1);
      db.exec(assert_mine);
      const Result result = db.exec(write);
      failed = memory.failed();
      memory.stop();
      EXPECT_FALSE(result.ok()) << write << " after " << allocations;
      if (!db.autocommit() && !db.exec("COMMIT").ok()) {
        db.exec("ROLLBACK");
      }
      ASSERT_EQ(db.rows("SELECT * FROM t ORDER BY tag"),
                (std::vector<std::string>{"theirs|1", "mine|2"}))
          << write << " after " << allocations;
    }
    EXPECT_FALSE(failed) << "there are more allocations than were tried";
  }
}

// marks: long
TEST(ProtectedMemory, when_it_runs_out_settings_and_resets_apply_whole_or_not_at_all) {
  FailingMemory memory;
  TemporaryDirectory directory;
  const std::string original = directory.file("fence.db");
  const std::string path = directory.file("test.db");
  {
    Database db(original);
    ASSERT_OK(db, claim("theirs", 2, w2) +
                      "; SELECT shard_space_create('s', 2); CREATE TABLE t(owner, tag UNIQUE, v);"
                      "INSERT INTO t VALUES ('theirs', 1, 1);"
                      "SELECT fence_protect('t', 'n', '[\"owner\"]');"
                      "SELECT fence_protect_columns('t', '[\"v\"]');"
                      "SELECT fence_protect_mode('t', 'warn')");
  }
  const char* state =
      "SELECT columns, mode, warned_at NOTNULL, v, (SELECT count(*) FROM oplog_metadata),"
      " (SELECT count(*) FROM shard_assignments) FROM fence_protected_settings, t";
  const std::string before = R"(["v"]|warn|0|1|1|2)";
  const std::pair<const char*, std::string> calls[] = {
      {"UPDATE t SET v = 2", R"(["v"]|warn|1|2|1|2)"},
      {"SELECT fence_protect_columns('t', '[]')", "[]|warn|0|1|1|2"},
      {"SELECT fence_protect_mode('t', 'refuse')", R"(["v"]|refuse|0|1|1|2)"},
      {"SELECT fence_test_reset()", R"(["v"]|warn|0|1|0|2)"}};
  for (const auto& [call, after] : calls) {
    bool failed = true;
    for (int allocations = 0; failed; allocations += 1 + allocations / 25) {
      SCOPED_TRACE(std::string(call) + " after " + std::to_string(allocations));
      std::filesystem::copy_file(original, path, std::filesystem::copy_options::overwrite_existing);
      Database db(path, Setup::loaded);
      // A lower level is restored after the commit, when a lack of memory can still fail the call.
      ASSERT_OK(db, "PRAGMA synchronous = EXTRA");
      // While an index is dropped no reader can be open, so the rollback needs some memory.
      const bool drops_index = std::string(call).find("columns") != std::string::npos;
      memory.fail_after(allocations, allocations % 2 == 1 && !drops_index);
      const Result result = db.exec(call);
      failed = memory.failed();
      memory.stop();
      ASSERT_TRUE(db.autocommit());
      ASSERT_EQ(db.value(state), result.ok() ? after : before) << result.message;
      int triggers = 0;
      sqlite3_db_config(db.get(), SQLITE_DBCONFIG_ENABLE_TRIGGER, -1, &triggers);
      ASSERT_EQ(triggers, 1);
    }
  }
}

// marks: long
TEST(ProtectedMemory, X_when_it_runs_out_fence_is_installed_whole_or_not_at_all) {
  FailingMemory memory;
  TemporaryDirectory directory;
  bool failed = true;
  for (int allocations = 0; failed && allocations < 40000; allocations += 1 + allocations / 15) {
    Database db(directory.file("a" + std::to_string(allocations)), Setup::loaded);
    ASSERT_OK(db, "PRAGMA synchronous = OFF");
    memory.fail_after(allocations, allocations % 2 == 1);
    const Result result = db.exec("SELECT fence_install()");
    failed = memory.failed();
    memory.stop();
    EXPECT_TRUE(db.autocommit()) << "no transaction is left open, after " << allocations;
    EXPECT_EQ(db.value("SELECT count(*) > 0 FROM sqlite_schema"), result.ok() ? "1" : "0")
        << result.message << " after " << allocations;
  }
  EXPECT_FALSE(failed) << "there are more allocations than were tried";
}

// marks: long
TEST(ProtectedMemory, X_when_it_runs_out_a_table_is_protected_whole_or_not_at_all) {
  FailingMemory memory;
  TemporaryDirectory directory;
  const std::string path = directory.file("fence.db");
  {
    Database db(path);
    ASSERT_OK(db, "CREATE TABLE t(owner TEXT, tag UNIQUE)");
  }
  bool failed = true;
  for (int allocations = 0; failed && allocations < 20000; allocations += 1 + allocations / 30) {
    Database db(path, Setup::loaded);
    ASSERT_OK(db, "PRAGMA synchronous = OFF");
    memory.fail_after(allocations);
    const Result result = db.exec("SELECT fence_protect('t', 'n', '[\"owner\"]')");
    failed = memory.failed();
    memory.stop();
    EXPECT_TRUE(db.autocommit()) << "no transaction is left open, after " << allocations;
    if (!db.autocommit()) {
      ASSERT_OK(db, "ROLLBACK");
    }
    const std::string parts = db.value(
        "SELECT count(*) FROM sqlite_schema WHERE name GLOB 'fence_p_t_*' AND tbl_name = 't'");
    const std::string listed = db.value("SELECT count(*) FROM fence_protected");
    if (result.ok()) {
      EXPECT_EQ(listed, "1");
      EXPECT_NE(parts, "0");
      ASSERT_OK(db, "SELECT fence_unprotect('t')");
    } else {
      EXPECT_EQ(listed, "0") << result.message;
      EXPECT_EQ(parts, "0") << result.message;
    }
  }
  EXPECT_FALSE(failed) << "there are more allocations than were tried";
}

}  // namespace
}  // namespace fence::test
