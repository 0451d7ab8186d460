// Appends and values: SQLite's types, encodings and limits, and what a call leaves unchanged.
#include "regress/sqlite/key_calls.h"

namespace fence::test {
namespace {

class Append : public OwnedLog {};

// Both forms keep every promise; a test says which by its parameter.
class AppendForm : public OwnedLog, public ::testing::WithParamInterface<bool> {};
INSTANTIATE_TEST_SUITE_P(Both, AppendForm, ::testing::Bool(),
                         [](const auto& form) { return form.param ? "insert" : "scalar"; });

TEST_P(AppendForm, takes_payloads_of_every_kind_byte_for_byte) {
  const struct {
    const char* what;
    Value payload;
    const char* stored;
  } cases[] = {
      {"text as its UTF-8 bytes", Value::text("sch\xc3\xb6n"), "x'736368c3b66e'"},
      {"text with NUL", Value::text(std::string("a\0b", 3)), "x'610062'"},
      {"empty text", Value::text(""), "x''"},
      {"bytes", Value::blob(std::string("\0\xff\0", 3)), "x'00ff00'"},
      {"empty bytes", Value::blob(""), "x''"},
      {"text that is no UTF-8", Value::text("\xff\xfe"), "x'fffe'"},
  };
  int64_t idx = 100;
  for (const auto& c : cases) {
    const std::vector<Value> values = {Value::text("n"), Value::text("k"),    Value::integer(7),
                                       Value::text(w1),  Value::integer(idx), c.payload};
    const std::string sql = GetParam() ? "INSERT INTO fenced_append VALUES (?, ?, ?, ?, ?, ?)"
                                       : "SELECT fenced_append(?, ?, ?, ?, ?, ?)";
    EXPECT_TRUE(succeeded(run(db, sql, values))) << c.what;
    EXPECT_TRUE(succeeded(run(db, sql, values))) << "a repeat: " << c.what;
    EXPECT_EQ(db.value("SELECT typeof(payload), payload FROM oplog_entries WHERE idx = " +
                       std::to_string(idx)),
              std::string("blob|") + c.stored)
        << c.what;
    ++idx;
  }
}

TEST_F(Append, text_and_bytes_of_the_same_content_are_the_same_entry) {
  EXPECT_OK(db, "SELECT fenced_append('n', 'k', 7, " + quoted(w1) + ", 1, x'6f6e65')");
  EXPECT_EQ(entries(db), two);
}

using Rows = std::vector<std::string>;

class Repeat : public OwnedLog {};

// The views would not show a row that is rewritten, or a new time of deletion.
TEST_F(Repeat, writes_nothing) {
  ASSERT_OK(db, script(claim("s", 7, w1), claim("to", 7, w1), claim("gone", 7, w1),
                       append("s", 7, w1, 1, "x"), claim("old", 1, w1),
                       append("old", 1, w1, 1, "x"), claim("old", 2, w2)));
  const std::string writes =
      script(put("k", 7, w1, "name", "x"), publish("to", 7, w1, "s", 1), del("gone", 7));
  ASSERT_OK(db, script(writes, claim("loser", 7, w1), append("loser", 7, w1, 1, "x"),
                       set_mode("optional", ", 1")));
  const Rows before = contents(db);
  EXPECT_OK(db,
            script(writes, claim("k", 7, w1), append("k", 7, w1, 1, "one"),
                   insert("k", 7, w1, 2, "two"), append_many("k", 7, w1, "[1]", "'one'"),
                   append_many("none", 6, w1, "[]", ""), publish("to", 7, w1, "loser", 1),
                   "SELECT try_oplog_metadata_upsert('n', " + owner("k", 7, w2) + ")",
                   "SELECT oplog_metadata_upsert_many('n', ' \n[ \t]\r ', " + quoted(w1) + ")"));
  EXPECT_OK(db, script(append("old", 2, w2, 1, "x"), free_append("old", 1, "x"),
                       del("gone", unfenced), del("none", unfenced)));
  EXPECT_EQ(contents(db), before);
}

// Many rows in one INSERT.
class InsertForm : public OwnedLog {
 protected:
  static std::string row(int64_t epoch, const std::string& writer, int64_t idx,
                         const std::string& payload) {
    return "('n', 'k', " + std::to_string(epoch) + ", " + quoted(writer) + ", " +
           std::to_string(idx) + ", " + quoted(payload) + ")";
  }
  static std::string values_of(const Rows& rows) {
    std::string sql =
        "INSERT INTO fenced_append(namespace, key, epoch, writer, idx, payload)"
        " VALUES ";
    for (const std::string& one : rows) sql += (&one == &rows.front() ? "" : ", ") + one;
    return sql;
  }
  const std::string three = row(7, w1, 3, "three");
  const std::string four = row(7, w1, 4, "four");
};

TEST_F(InsertForm, stores_all_rows_of_a_statement_and_counts_them) {
  ASSERT_OK(db, values_of({three, four, row(7, w1, 5, "five")}));
  EXPECT_EQ(sqlite3_changes(db.get()), 3);
  EXPECT_EQ(sqlite3_last_insert_rowid(db.get()), 5) << "the idx of the last row";
  EXPECT_EQ(db.value("SELECT count(*), max(idx) FROM oplog_entries"), "5|5");
}

TEST_F(InsertForm, refused_inside_a_transaction_leaves_the_earlier_statements_alone) {
  ASSERT_OK(db, "CREATE TABLE t(x); BEGIN; INSERT INTO t VALUES (1)");
  ASSERT_OK(db, values_of({three}));
  EXPECT_REFUSED(db, values_of({four, row(7, w1, 2, "zwei")}), "ZF013", conflict);
  EXPECT_EQ(db.value("SELECT count(*), max(idx) FROM oplog_entries"), "3|3")
      << "the whole statement is undone, and nothing else";
  ASSERT_OK(db, values_of({four}));
  EXPECT_OK(db, "COMMIT") << "a taken idx dooms nothing";
  EXPECT_EQ(entries(db), (Rows{"k|1|7|one", "k|2|7|two", "k|3|7|three", "k|4|7|four"}));
  EXPECT_EQ(db.value("SELECT count(*) FROM t"), "1");
  EXPECT_OK(db, claim("k", 8, w2)) << "the seals are whole";
}

TEST_F(InsertForm, with_a_late_row_before_the_refused_one_leaves_the_record_whole) {
  ASSERT_OK(db, values_of({row(7, w1, 90, "ninety")}));
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, values_of({row(7, w1, 50, "late"), row(7, w1, 2, "zwei")}), "ZF013", conflict);
  EXPECT_OK(db, "COMMIT");
  EXPECT_EQ(db.value("SELECT count(*) FROM oplog_entries"), "3");
  EXPECT_OK(db, append("k", 7, w1, 50, "late"));
  EXPECT_EQ(db.value(claim("k", 8, w2)), "90");
}

class LastInsertRowid : public OwnedLog {};

TEST_F(LastInsertRowid, is_the_applications_own_after_every_scalar_call) {
  ASSERT_OK(db, "CREATE TABLE t(x); INSERT INTO t(rowid, x) VALUES (777, 1)");
  const std::string calls[] = {
      append("k", 7, w1, 3, "three"),
      append("k", 7, w1, 3, "three"),
      append("k", 7, w2, 4, "refused"),
      append_many("k", 7, w1, "[5,6]", "'five', 'six'"),
      claim("new", 1, w1),
      "SELECT oplog_metadata_upsert_many('n', '[{\"key\":\"newer\",\"epoch\":1}]', " + quoted(w1) +
          ")",
      check("k", 7, w1),
      "SELECT fence_config('evict_after', 2000)",
      "SELECT fence_install()",
  };
  for (const std::string& sql : calls) {
    db.exec(sql);
    EXPECT_EQ(sqlite3_last_insert_rowid(db.get()), 777) << sql;
  }
  ASSERT_OK(db, "BEGIN; " + append("k", 7, w1, 9, "nine"));
  EXPECT_EQ(sqlite3_last_insert_rowid(db.get()), 777);
  ASSERT_OK(db, "COMMIT");
  EXPECT_EQ(db.value("SELECT max(idx) FROM oplog_entries"), "9");
}

class HugePayload : public OwnedLog {};

TEST_F(HugePayload, of_20_MB_is_stored_read_and_repeated) {
  const std::string payload(20 << 20, '\x5a');
  const std::vector<Value> values = {Value::text("n"), Value::text("k"),  Value::integer(7),
                                     Value::text(w1),  Value::integer(3), Value::blob(payload)};
  EXPECT_TRUE(succeeded(call(db, "fenced_append", values)));
  EXPECT_TRUE(succeeded(call(db, "fenced_append", values))) << "a repeat";
  std::vector<Value> other = values;
  other[5].bytes.back() = '\x5b';
  EXPECT_TRUE(refused(call(db, "fenced_append", other), "ZF013", conflict, "ZF013"));
  const std::string many =
      "SELECT fenced_append_many('n', 'k', 7, " + quoted(w1) + ", '[3,4]', fence_blobs(?1, ?1))";
  EXPECT_TRUE(succeeded(run(db, many, {Value::blob(payload)})));
  EXPECT_EQ(db.rows("SELECT idx, length(payload) FROM oplog_read('n', 'k', 3)"),
            (Rows{"3|20971520", "4|20971520"}));
  EXPECT_EQ(db.value("SELECT count(*) FROM oplog_read('n', 'k', 3) WHERE payload = "
                     "(SELECT payload FROM oplog_entries WHERE idx = 4)"),
            "2");
}

TEST_F(HugePayload, beyond_the_connections_limit_is_a_clear_error) {
  sqlite3_limit(db.get(), SQLITE_LIMIT_LENGTH, 100000);
  const std::string text = "string or blob too big";
  const std::string head = "'n', 'k', 7, " + quoted(w1);
  expect_clean_error(db, "SELECT fenced_append(" + head + ", 3, zeroblob(100001))", SQLITE_TOOBIG,
                     text);
  // The payload fits, the row with it does not.
  expect_clean_error(db, "SELECT fenced_append(" + head + ", 3, zeroblob(99999))", SQLITE_TOOBIG,
                     text);
  expect_clean_error(db, "INSERT INTO fenced_append VALUES (" + head + ", 3, zeroblob(99999))",
                     SQLITE_TOOBIG, text);
  expect_clean_error(db, append_many("k", 7, w1, "[3,4]", "zeroblob(60000), zeroblob(60000)"),
                     SQLITE_TOOBIG, text);
  expect_clean_error(db, append_many("k", 7, w1, "[3,4]", "'small', zeroblob(99970)"),
                     SQLITE_TOOBIG, text);
  EXPECT_EQ(entries(db), two);
  EXPECT_OK(db, "SELECT fenced_append(" + head + ", 3, zeroblob(90000))");
}

// The first entry of the batch is written when the second one turns out to be too large.
TEST_F(HugePayload, that_stops_a_batch_half_way_leaves_nothing_of_it_to_commit) {
  sqlite3_limit(db.get(), SQLITE_LIMIT_LENGTH, 100000);
  ASSERT_OK(db, "BEGIN");
  const Result result = db.exec(append_many("k", 7, w1, "[3,4]", "'small', zeroblob(99970)"));
  EXPECT_EQ(result.rc, SQLITE_TOOBIG) << result.message;
  EXPECT_EQ(db.exec("COMMIT").rc, SQLITE_AUTH);
  EXPECT_TRUE(db.autocommit());
  EXPECT_EQ(entries(db), two);
  EXPECT_OK(db, append("k", 7, w1, 3, "three"));
}

using Values = OwnedLog;

TEST_F(Values, are_bytes_and_their_names_are_names) {
  const std::string with = "SELECT fenced_put('n', 'k', 7, " + quoted(w1) + ", ";
  EXPECT_EQ(db.value(with + "'empty', x'')"), "1");
  EXPECT_EQ(db.value(with + "'bytes', x'00ff0027')"), "1");
  EXPECT_EQ(db.value(with + "'€', 'text')"), "1");
  EXPECT_EQ(db.rows("SELECT name, value, typeof(value) FROM fenced_values ORDER BY name"),
            (Rows{"bytes|x'00ff0027'|blob", "empty|x''|blob", "€|x'74657874'|blob"}));
  for (const std::string& bad :
       {with + "'n', NULL)", with + "'n', 5)", with + "'n', 5.5)", with + "'', 'x')",
        with + "NULL, 'x')", with + "x'6e', 'x')", with + "5, 'x')",
        with + quoted(std::string(256, 'x')) + ", 'x')", with + "CAST(x'ff' AS TEXT), 'x')"}) {
    expect_clean_refusal(db, bad, "ZF010");
  }
  const std::string without = "SELECT fenced_remove('n', 'k', 7, " + quoted(w1) + ", ";
  for (const char* name : {"''", "NULL", "x'6e'", "5", "CAST(x'6100' AS TEXT)"}) {
    expect_clean_refusal(db, without + name + ")", "ZF010");
  }
  EXPECT_EQ(db.value(with + quoted(std::string(255, 'x')) + ", 'x')"), "1");
}

// Somebody has written past the triggers: noticed when the value is read back.
TEST_F(Values, that_were_changed_unseen_are_ZF020_and_impossible_ones_ZF019) {
  ASSERT_OK(db, put("k", 7, w1, "name", "x"));
  ASSERT_OK(db, "SELECT fence_config('defensive', 0)");
  ASSERT_OK(db, "DROP TRIGGER fence_value_update");
  const std::pair<const char*, const char*> changes[] = {{"value = x'79'", "ZF020"},
                                                         {"epoch = 8", "ZF020"},
                                                         {"writer = randomblob(16)", "ZF020"},
                                                         {"seal = randomblob(16)", "ZF020"},
                                                         {"value = 'text'", "ZF019"},
                                                         {"epoch = -2", "ZF019"},
                                                         {"epoch = 'x'", "ZF019"},
                                                         {"writer = x''", "ZF019"},
                                                         {"seal = x''", "ZF019"}};
  for (const auto& [change, code] : changes) {
    SCOPED_TRACE(change);
    ASSERT_OK(db, "SAVEPOINT s");
    ASSERT_OK(db, std::string("UPDATE fence_value_v1 SET ") + change);
    const int rc = std::string(code) == "ZF020" ? auth : plain_error;
    EXPECT_REFUSED(db, put("k", 7, w1, "name", "x"), code, rc);
    ASSERT_OK(db, "ROLLBACK");
    ASSERT_OK(db, "SAVEPOINT s");
    ASSERT_OK(db, std::string("UPDATE fence_value_v1 SET ") + change);
    EXPECT_REFUSED(db, take("k", 7, w1, "name"), code, rc);
    ASSERT_OK(db, "ROLLBACK");
  }
}

}  // namespace
}  // namespace fence::test
