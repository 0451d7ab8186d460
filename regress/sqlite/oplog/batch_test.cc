// fenced_append_many and fence_blobs: the fast batch (spec 2.1).
#include "regress/sqlite/key_calls.h"

namespace fence::test {
namespace {

using Rows = std::vector<std::string>;

class AppendMany : public OwnedLog {
 protected:
  // `@` stands for one argument; the others are good.
  static std::string with_idxs() {
    return "SELECT fenced_append_many('n', 'k', 7, " + quoted(w1) + ", @, fence_blobs('x'))";
  }
  static std::string with_payloads() {
    return "SELECT fenced_append_many('n', 'k', 7, " + quoted(w1) + ", '[3,4]', @)";
  }
  static std::string with_expected() { return append_many("k", 7, w1, "[3]", "'three'", "@"); }
};

TEST_F(AppendMany, L12_stores_nothing_inside_a_transaction_either) {
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, append_many("k", 7, w1, "[3,1,4]", "'three', 'other', 'four'"), "ZF013",
                 conflict);
  EXPECT_EQ(entries(db), two);
  ASSERT_OK(db, append_many("k", 7, w1, "[3,4]", "'three', 'four'"));
  EXPECT_OK(db, "COMMIT");
  EXPECT_EQ(db.value("SELECT length FROM oplog_status"), "4");
}

TEST_F(AppendMany, takes_an_idx_as_text) {
  expect_clean_refusal(db, append_many("k", 7, w1, R"([3,4,"3"])", "'a', 'b', 'c'"), "ZF010");
  EXPECT_EQ(db.value(append_many("k", 7, w1, R"(["5"])", "'five'")), "1");
  EXPECT_EQ(entries(db).back(), "k|5|7|five");
}

TEST_F(AppendMany, takes_empty_payloads_and_any_bytes) {
  EXPECT_EQ(db.value(append_many("k", 7, w1, "[3,4,5]", "'', x'00ff00', x''")), "3");
  EXPECT_EQ(db.rows("SELECT payload FROM oplog_read('n', 'k', 3)"),
            (Rows{"x''", "x'00ff00'", "x''"}));
}

// JavaScript has no integers: -1 arrives as REAL, from some drivers as text.
TEST_F(AppendMany, expected_last_takes_minus_1_as_every_driver_sends_it) {
  for (const char* empty : {"-1", "-1.0", "'-1'"}) {
    ASSERT_OK(db, claim(empty, 1, w1));
    EXPECT_EQ(db.value(append_many(empty, 1, w1, "[0]", "'a'", empty)), "1") << empty;
  }
  for (const char* wrong : {"-2", "-1.5", "' -1'", "'-1 '", "'-01'", "'-1.0'", "'--1'", "'-'",
                            "x'2d31'", "CAST(x'2d3100' AS TEXT)", "-2.0", "-1e300", "'-2'"}) {
    expect_clean_refusal(db, filled(with_expected(), wrong), "ZF010");
  }
}

TEST_F(AppendMany, refuses_idxs_that_are_no_array_of_idx) {
  for (const char* idxs : {
           "'[-1]'",
           "'[1.5]'",
           "'[1e3]'",
           "'[null]'",
           "'[true]'",
           "'[[3]]'",
           "'[\"x\"]'",
           "'[007]'",
           "'[\" 5\"]'",
           "'[9223372036854775808]'",
           "'[18446744073709551615]'",
           "'[+5]'",
           "'[0x10]'",
           "'3'",
           "'{\"idx\":3}'",
           "''",
           "'['",
           "'[3'",
           "'[3]x'",
           "'[3,]'",
           "NULL",
           "3",
           "1.5",
           "x'00'",
           "CAST(x'5b335d00' AS TEXT)",
       }) {
    expect_clean_refusal(db, filled(with_idxs(), idxs), "ZF010");
  }
}

TEST_F(AppendMany, says_which_element_is_no_idx_or_that_there_is_no_array) {
  const auto said = [&](const std::string& idxs) {
    const std::string message = db.exec(filled(with_idxs(), idxs)).message;
    return message.substr(0, message.find(';'));
  };
  for (const char* none : {"''", "'abc'", "'{}'", "'7'", "7", "NULL", "x'00'"}) {
    EXPECT_EQ(said(none), "ZF010 out_of_range: idxs is not a JSON array") << none;
  }
  EXPECT_EQ(said("'[-1]'"), "ZF010 out_of_range: element 1 of idxs is not a valid idx");
  EXPECT_EQ(said("'[3,1.5]'"), "ZF010 out_of_range: element 2 of idxs is not a valid idx");
  EXPECT_EQ(said("'[3,]'"), "ZF010 out_of_range: idxs has a trailing comma at byte 3");
  EXPECT_EQ(said("'[3,x]'"), "ZF010 out_of_range: idxs is not valid JSON at byte 4");
  EXPECT_EQ(said("'[3'"), "ZF010 out_of_range: idxs ends unexpectedly at byte 3");
  EXPECT_EQ(said("'[3]x'"), "ZF010 out_of_range: idxs has more text after the array at byte 4");
}

TEST_F(AppendMany, refuses_payloads_that_are_no_whole_frames) {
  for (const char* payloads : {
           "NULL",
           "5",
           "'text'",
           "''",
           "x'00'",
           "x'000000'",
           "x'00000001'",
           "x'0000000161'",
           "x'00000001610000000162ff'",
           "x'000000016100000002ff'",
           "x'ffffffff61'",
           "x'0000000161ffffffff62'",
       }) {
    expect_clean_refusal(db, filled(with_payloads(), payloads), "ZF010");
  }
  EXPECT_EQ(db.value(filled(with_payloads(), "x'00000001610000000162'")), "2");
}

TEST_F(AppendMany, stores_10000_entries_at_once_and_the_rest_of_a_partial_repeat) {
  std::string idxs = "[";
  std::string frames;
  for (int i = 0; i < 10000; ++i) {
    idxs += (i == 0 ? "" : ",") + std::to_string(10000 - i);
    frames += std::string("\0\0\0\4", 4) + std::to_string(1000 + i % 9000);
  }
  ASSERT_OK(db, claim("big", 1, w1));
  const std::vector<Value> values = {Value::text("n"),        Value::text("big"),
                                     Value::integer(1),       Value::text(w1),
                                     Value::text(idxs + "]"), Value::blob(frames)};
  ASSERT_OK(db, append("big", 1, w1, 1, "1999")) << "the last of them";
  ASSERT_TRUE(succeeded(call(db, "fenced_append_many", values)));
  EXPECT_EQ(db.value("SELECT first_idx, last_idx, length FROM oplog_status WHERE key = 'big'"),
            "1|10000|10000");
  ASSERT_TRUE(succeeded(call(db, "fenced_append_many", values))) << "a repeat";
  EXPECT_EQ(db.value("SELECT length FROM oplog_status WHERE key = 'big'"), "10000");
  EXPECT_EQ(db.value("SELECT CAST(payload AS TEXT) FROM oplog_read('n', 'big', 10000)"), "1000");
  EXPECT_EQ(db.value(claim("big", 2, w2)), "10000");
}

TEST(FenceBlobs, frames_each_payload_with_its_length) {
  Database db(":memory:", Setup::loaded);
  EXPECT_EQ(db.value("SELECT fence_blobs()"), "x''");
  EXPECT_EQ(db.value("SELECT fence_blobs('')"), "x'00000000'");
  EXPECT_EQ(db.value("SELECT fence_blobs('ab', x'', x'ff00', '\xc3\xb6')"),
            "x'0000000261620000000000000002ff0000000002c3b6'");
  EXPECT_EQ(db.value("SELECT length(fence_blobs(zeroblob(70000))),"
                     " hex(substr(fence_blobs(zeroblob(70000)), 1, 4))"),
            "70004|00011170");
}

TEST(FenceBlobs, refuses_what_is_no_payload) {
  Database db(":memory:", Setup::loaded);
  for (const char* payloads : {"NULL", "5", "1.5", "'a', NULL", "NULL, 'a'", "'a', 5, 'b'"}) {
    const std::string sql = std::string("SELECT fence_blobs(") + payloads + ")";
    EXPECT_REFUSED(db, sql, "ZF010", plain_error);
  }
}

// Batches that are long enough for several entries to go into one statement.
using EntryGroup = OwnedLog;

std::string payload_of(int idx) { return std::string(idx == 100 ? 40000 : idx % 7, 'p'); }

Result batch(Database& db, int first, int last) {
  std::string idxs;
  std::string frames;
  for (int idx = first; idx <= last; ++idx) {
    const std::string payload = payload_of(idx);
    idxs += "," + std::to_string(idx);
    frames += {0, 0, static_cast<char>(payload.size() >> 8), static_cast<char>(payload.size())};
    frames += payload;
  }
  return run(db, "SELECT fenced_append_many('n', " + owner("k", 7) + ", ?1, ?2)",
             {Value::text("[" + idxs.substr(1) + "]"), Value::blob(frames)});
}

TEST_F(EntryGroup, stores_what_single_appends_do_among_late_repeated_and_large_ones) {
  const std::string all = "SELECT * FROM fence_oplog_v1 ORDER BY idx";
  ASSERT_TRUE(succeeded(batch(db, 22, 22)));
  for (const int last : {85, 86, 87, 240}) {
    ASSERT_OK(db, "BEGIN");
    for (int idx = 3; idx <= last; ++idx) {
      ASSERT_OK(db, append("k", 7, w1, idx, payload_of(idx)));
    }
    const std::vector<std::string> single = db.rows(all);
    ASSERT_OK(db, "ROLLBACK; BEGIN");
    ASSERT_TRUE(succeeded(batch(db, 3, last)));
    EXPECT_EQ(db.rows(all), single);
    EXPECT_EQ(db.value("SELECT * FROM fence_verify"), "no row");
    ASSERT_OK(db, "ROLLBACK");
  }
}

TEST_F(EntryGroup, of_which_a_trigger_swallows_or_adds_one_is_refused) {
  sqlite3_db_config(db.get(), SQLITE_DBCONFIG_DEFENSIVE, 0, nullptr);
  for (const std::string deed :
       {"SELECT RAISE(IGNORE)",
        "INSERT INTO fence_oplog_v1 VALUES ('n', 'k', 99, 7, NEW.writer, x'', 0, NEW.seal)"}) {
    for (const std::string idx : {"3", "10", "66"}) {
      ASSERT_OK(db, "CREATE TRIGGER foe BEFORE INSERT ON fence_oplog_v1 WHEN NEW.idx = " + idx +
                        " BEGIN " + deed + "; END");
      EXPECT_TRUE(refused(batch(db, 3, 66), "ZF020", auth, "ZF020"));
      EXPECT_EQ(entries(db), two);
      ASSERT_OK(db, "DROP TRIGGER foe");
    }
  }
}

TEST_F(EntryGroup, is_stored_under_low_limits) {
  sqlite3_limit(db.get(), SQLITE_LIMIT_VARIABLE_NUMBER, 2);
  sqlite3_limit(db.get(), SQLITE_LIMIT_COMPOUND_SELECT, 1);
  sqlite3_limit(db.get(), SQLITE_LIMIT_SQL_LENGTH, 1000);
  sqlite3_limit(db.get(), SQLITE_LIMIT_VDBE_OP, 400);
  sqlite3_limit(db.get(), SQLITE_LIMIT_EXPR_DEPTH, 10);
  EXPECT_TRUE(succeeded(batch(db, 3, 66)));
}

}  // namespace
}  // namespace fence::test
