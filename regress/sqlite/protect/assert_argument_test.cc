// The arguments of fence_assert and fence_assert_many as programs bind them. The cases that
// PostgreSQL has as well are in conformance/protect_assert.sql.
#include "regress/sqlite/failing_memory.h"
#include "regress/sqlite/owned_log.h"
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

class AssertArgument : public ProtectedTable {
 protected:
  // Nothing is asserted by it and nothing doomed, in a transaction that goes on to its end.
  void expect_refused(const std::string& function, const std::vector<Value>& values,
                      const std::string& words) {
    ASSERT_OK(db, "BEGIN");
    const Result result = call(db, function, values);
    EXPECT_TRUE(refused(result, "ZF010", plain_error, "ZF010"));
    EXPECT_NE(result.message.find(": " + words + "; hint: "), std::string::npos) << result.message;
    EXPECT_LT(result.message.size(), 4096U);
    EXPECT_REFUSED(db, set("mine", 9), "ZF005", auth);
    EXPECT_OK(db, "COMMIT");
  }
  void expect_keys_refused(const std::string& json, const std::string& words) {
    SCOPED_TRACE(json.substr(0, 100));
    expect_refused("fence_assert_many",
                   {Value::text("n"), Value::text(json), Value::integer(1), Value::text(w1)},
                   words);
  }
  void expect_asserts(const std::string& function, const std::vector<Value>& values,
                      const std::string& key = "mine") {
    ASSERT_OK(db, "BEGIN");
    EXPECT_TRUE(succeeded(call(db, function, values)));
    EXPECT_OK(db, set(key, 1));
    EXPECT_OK(db, "ROLLBACK");
  }

  const Value n = Value::text("n");
  const Value mine = Value::text("mine");
  const Value one = Value::integer(1);
  const Value me = Value::text(w1);
};

TEST_F(AssertArgument, key_that_is_no_name_is_refused) {
  for (const Value& value : {Value::real(1.5), Value::blob("mine")}) {
    expect_refused("fence_assert", {n, value, one, me}, "key is not text");
    expect_refused("fence_assert", {value, mine, one, me}, "namespace is not text");
    expect_refused("fence_assert_many", {value, Value::text("[]"), one, me},
                   "namespace is not text");
  }
  expect_refused("fence_assert", {n, Value::text(std::string("mi\0ne", 5)), one, me},
                 "key contains a NUL byte");
  expect_refused("fence_assert", {n, Value::text("\xff"), one, me}, "key is not valid UTF-8");
  expect_refused("fence_assert", {n, Value::text(std::string(1025, 'k')), one, me},
                 "key is longer than 1024 bytes");
}

TEST_F(AssertArgument, epoch_comes_in_the_spellings_of_drivers) {
  for (const Value& epoch : {one, Value::real(1.0), Value::text("1")}) {
    expect_asserts("fence_assert", {n, mine, epoch, me});
    expect_asserts("fence_assert_many", {n, Value::text("[\"mine\"]"), epoch, me});
  }
  for (const Value& epoch :
       {Value::integer(-1), Value::real(1.5), Value::real(-1.0), Value::real(9007199254740992.0),
        Value::text("01"), Value::text(" 1"), Value::text("1.0"), Value::text("+1"),
        Value::text(""), Value::text("9223372036854775808"), Value::blob("1"),
        Value::text(std::string("1\0", 2))}) {
    expect_refused("fence_assert", {n, mine, epoch, me},
                   "epoch must be an integer from 0 to 9223372036854775807");
    expect_refused("fence_assert_many", {n, Value::text("[\"mine\"]"), epoch, me},
                   "epoch must be an integer from 0 to 9223372036854775807");
  }
}

// M8: what views and messages show of a writer does not assert.
TEST_F(AssertArgument, M8_writer_is_the_writer_and_nothing_that_can_be_read) {
  for (const std::string writer : {w1_fingerprint, "", "me", w2_fingerprint}) {
    expect_refused("fence_assert", {n, mine, one, Value::text(writer)},
                   "writer is not a valid UUID");
  }
  const std::string hash =
      db.value("SELECT lower(hex(writer)) FROM fence_meta_v1 WHERE key = 'mine'");
  for (const std::string& call :
       {assert_key("mine", 1, hash), assert_keys("[\"mine\"]", 1, hash)}) {
    ASSERT_OK(db, "BEGIN");
    EXPECT_REFUSED(db, call, "ZF002", auth);
    EXPECT_DOOMED(db, "COMMIT", "ZF002");
  }
  for (const Value& value : {Value::null(), Value::integer(1), Value::blob(std::string(16, 'x'))}) {
    expect_refused("fence_assert", {n, mine, one, value}, "writer is not a valid UUID");
  }
  expect_asserts("fence_assert", {n, mine, one, Value::text("{" + std::string(w1) + "}")});
}

TEST_F(AssertArgument, keys_are_a_json_array_of_keys) {
  for (const Value& value : {Value::null(), Value::integer(1), Value::real(1.5), Value::blob("")}) {
    expect_refused("fence_assert_many", {n, value, one, me}, "keys is not a JSON array");
  }
  expect_asserts("fence_assert_many", {n, Value::blob("[\"mine\"]"), one, me});
  for (const std::string json : {"", " ", "{}", "\"mine\"", "null", "7", "mine"}) {
    expect_keys_refused(json, "keys is not a JSON array");
  }
  expect_keys_refused("[", "keys ends unexpectedly at byte 2");
  expect_keys_refused(R"(["mine")", "keys ends unexpectedly at byte 8");
  expect_keys_refused(R"(["mine"]])", "keys has more text after the array at byte 9");
  expect_keys_refused(R"(["mine"] x)", "keys has more text after the array at byte 10");
  expect_keys_refused(R"(["mine", ])", "keys has a trailing comma at byte 8");
  expect_keys_refused(R"([,"mine"])", "keys is not valid JSON at byte 2");
  expect_keys_refused("[mine]", "keys is not valid JSON at byte 2");
  expect_keys_refused("[\"mine\", \"\xff\"]", "keys is not valid UTF-8 at byte 11");
  expect_keys_refused(R"(["mine", "\ud800"])", "keys has an unpaired surrogate at byte 11");
  expect_keys_refused(R"(["mine", "\x41"])", "keys has an invalid escape at byte 11");
  for (const std::string element :
       {"7.5", "null", "true, 7", R"(["mine"])", R"({"a": "mine"}, 7)"}) {
    expect_keys_refused("[\"mine\", " + element + "]",
                        "element 2 of keys is not a string or a 64-bit integer");
  }
  expect_keys_refused(R"(["mine", "", 7])", "element 2 of keys is empty");
  expect_keys_refused("[\"mine\", \"" + std::string(1025, 'k') + "\"]",
                      "element 2 of keys is longer than 1024 bytes");
  expect_keys_refused(std::string(900, '[') + std::string(900, ']'),
                      "element 1 of keys is not a string or a 64-bit integer");
}

TEST_F(AssertArgument, fence_assert_keys_takes_texts_and_integers) {
  ASSERT_OK(db, claim("-7", 1, w1));
  ASSERT_OK(db, "BEGIN; SELECT fence_assert_keys('n', '[-7, \"mine\"]', 1, " + quoted(w1) + ")");
  EXPECT_OK(db, "UPDATE job SET id = -7 WHERE id = 'mine'; ROLLBACK");
  for (const std::string element : {"1.5", "9223372036854775808", "true", "null", "[7]"}) {
    expect_refused("fence_assert_keys", {n, Value::text("[\"mine\", " + element + "]"), one, me},
                   "element 2 of keys is not a string or a 64-bit integer");
  }
}

TEST_F(AssertArgument, nul_in_the_keys_is_refused_and_named) {
  expect_keys_refused(R"(["mine\u0000"])", "keys has a NUL character at byte 7");
  expect_keys_refused(R"(["\u0000mine"])", "keys has a NUL character at byte 3");
  expect_keys_refused(R"(["mine", ["x\u0000"]])", "keys has a NUL character at byte 13");
  expect_keys_refused(std::string("[\"mine\"]\0[\"also\"]", 17),
                      "keys has more text after the array at byte 9");
  expect_keys_refused(std::string("[\"mine\", \"al\0so\"]", 17),
                      "keys has an unescaped control character at byte 13");
  ASSERT_OK(db, claim("\\u0000", 1, w1));
  expect_asserts("fence_assert_many", {n, Value::text(R"(["mine", "\\u0000"])"), one, me});
}

TEST_F(AssertArgument, hundred_thousand_keys_take_a_second_and_a_bounded_memory) {
  constexpr int count = 100000;
  ASSERT_OK(db, "PRAGMA synchronous = OFF; BEGIN");
  std::string claims = "[";
  std::string keys = "[";
  for (int i = 0; i < count; ++i) {
    const std::string name = "\"k" + std::to_string(i) + "\"";
    claims += std::string(i == 0 ? "" : ",") + "{\"key\":" + name + ",\"epoch\":1}";
    keys += (i == 0 ? "" : ",") + name;
  }
  ASSERT_OK(db, "ROLLBACK");
  ASSERT_TRUE(
      succeeded(call(db, "oplog_metadata_upsert_many", {n, Value::text(claims + "]"), me})));
  ASSERT_OK(db, "BEGIN");
  const sqlite3_int64 before = sqlite3_memory_used();
  ASSERT_TRUE(succeeded(call(db, "fence_assert_many", {n, Value::text(keys + "]"), one, me})));
  EXPECT_LT(sqlite3_memory_used() - before, 30 * 1000 * 1000) << "some 150 bytes a key stay";
  EXPECT_OK(db, "INSERT INTO job(id) VALUES ('k0'), ('k99999'), ('k50000')");
  EXPECT_REFUSED(db, set("mine", 1), "ZF005", auth);
  EXPECT_OK(db, "ROLLBACK");
  EXPECT_LT(sqlite3_memory_used() - before, 5 * 1000 * 1000) << "and go with the transaction";

  ASSERT_OK(db, "BEGIN");
  keys += ",\"\"]";
  const Result bad = call(db, "fence_assert_many", {n, Value::text(keys), one, me});
  EXPECT_NE(bad.message.find("element 100001 of"), std::string::npos) << bad.message;
  EXPECT_REFUSED(db, "INSERT INTO job(id) VALUES ('k0')", "ZF005", auth);
  EXPECT_OK(db, "COMMIT");
}

// All of the keys or none, also where what fails is not the ownership of one.
TEST_F(AssertArgument, many_keys_are_all_asserted_or_none) {
  ASSERT_OK(db, claim("broken", 1, w1) + "; SELECT fence_config('defensive', 0)");
  {
    Database other(path, Setup::plain);
    sqlite3_db_config(other.get(), SQLITE_DBCONFIG_ENABLE_TRIGGER, 0, nullptr);
    ASSERT_OK(other, "UPDATE fence_meta_v1 SET epoch = -7 WHERE key = 'broken'");
  }
  ASSERT_OK(db, "BEGIN;" + assert_key("also"));
  const Result result = db.exec(assert_keys(R"(["mine", "broken"])"));
  EXPECT_FALSE(result.ok());
  EXPECT_REFUSED(db, set("mine", 9), result.message.substr(0, 4) == "ZF02" ? "ZF009" : "ZF005",
                 auth)
      << result.message;
}

TEST(AssertArgumentMemory, that_runs_out_asserts_nothing_and_writes_nothing) {
  FailingMemory memory;
  Database db;
  ASSERT_OK(db, claim("a", 1, w1) + ";" + claim("b", 1, w1) +
                    "; CREATE TABLE job(id TEXT); CREATE TABLE note(t);" +
                    protect_by("job", R"(["id"])"));
  bool failed = true;
  int after = 0;
  for (; failed && after < 2000; ++after) {
    ASSERT_OK(db, "BEGIN");
    memory.fail_after(after);
    const Result result = db.exec(assert_keys(R"(["a", "b"])"));
    failed = memory.failed();
    memory.stop();
    if (!result.ok()) {
      EXPECT_EQ(result.rc, SQLITE_NOMEM) << result.message;
      EXPECT_REFUSED(db, "INSERT INTO job VALUES ('a')", "ZF005", auth) << after;
    }
    if (!db.autocommit()) {  // SQLite itself may have ended it
      ASSERT_OK(db, "ROLLBACK");
    }
  }
  EXPECT_FALSE(failed) << "more allocations than that?";
  EXPECT_EQ(db.value("SELECT count(*) FROM job"), "0");
}

}  // namespace
}  // namespace fence::test
