// Claims and fence_check: JSON that PostgreSQL refuses by itself, snapshots, a file without Fence.
#include "regress/sqlite/owned_log.h"

namespace fence::test {
namespace {

TEST(TryClaim, answers_a_value_that_json_functions_take_as_json) {
  Database db;
  EXPECT_EQ(
      db.value("SELECT json_array(try_oplog_metadata_upsert('n', 'k', 1, " + quoted(w1) + "))"),
      R"([{"owned":true,"last":null}])");
}

std::string claim_many(const std::string& claims, const std::string& writer = w1) {
  return "SELECT oplog_metadata_upsert_many('n', " + quoted(claims) + ", " + quoted(writer) + ")";
}

// One good claim stands before each bad element: it must not be taken either.
TEST(ClaimMany, refuses_an_element_that_is_no_claim) {
  Database db;
  for (const char* element : {
           "null",
           "true",
           "1",
           "\"k\"",
           "[]",
           "[\"k\",1]",
           "{}",
           R"({"key":"k"})",
           R"({"epoch":1})",
           R"({"key":null,"epoch":1})",
           R"({"key":5.5,"epoch":1})",
           R"({"key":true,"epoch":1})",
           R"({"key":["k"],"epoch":1})",
           R"({"key":{"k":1},"epoch":1})",
           R"({"key":"","epoch":1})",
           R"({"Key":"k","epoch":1})",
           R"({"key":"a\u0000b","epoch":1})",
           R"({"key":"\u0000","epoch":1})",
           R"({"key":"\ud800","epoch":1})",
           "{\"key\":\"\xff\",\"epoch\":1}",
           R"({"key":"k","epoch":-1})",
           R"({"key":"k","epoch":1.5})",
           R"({"key":"k","epoch":9223372036854775808})",
           R"({"key":"k","epoch":true})",
           R"({"key":"k","epoch":false})",
           R"({"key":"k","epoch":[1]})",
           R"({"key":"k","epoch":{"epoch":1}})",
           R"({"key":"k","epoch":""})",
           R"({"key":"k","epoch":"-1"})",
           R"({"key":"k","epoch":"007"})",
           R"({"key":"k","epoch":" 5"})",
           R"({"key":"k","epoch":"9223372036854775808"})",
       }) {
    expect_clean_refusal(db, claim_many(filled(R"([{"key":"good","epoch":1},@])", element)),
                         "ZF010");
  }
}

TEST(ClaimMany, takes_a_key_of_up_to_1024_bytes) {
  Database db;
  const std::string claims = R"([{"key":"@","epoch":1}])";
  EXPECT_OK(db, claim_many(filled(claims, std::string(1024, 'k'))));
  expect_clean_refusal(db, claim_many(filled(claims, std::string(1025, 'k'))), "ZF010");
}

TEST(ClaimMany, refuses_what_is_not_one_json_array) {
  Database db;
  for (const char* claims : {
           "",
           " ",
           "null",
           "1",
           "\"[]\"",
           "{}",
           R"({"key":"k","epoch":1})",
           "[",
           "]",
           "[[]",
           R"([{"key":"k","epoch":1})",
           R"([{"key":"k","epoch":1}]])",
           R"([{"key":"k","epoch":1},])",
           R"([{"key":"k","epoch":1}] x)",
           R"([{"key":"k","epoch":1}{"key":"l","epoch":1}])",
           R"([{'key':'k','epoch':1}])",
           R"([{key:"k",epoch:1}])",
           R"([{"key":"k","epoch":+1}])",
           R"([{"key":"k","epoch":01}])",
           R"([{"key":"k","epoch":0x1}])",
           "[{\"key\":\"k\"",
           "\xef\xbb\xbf[]",
       }) {
    expect_clean_refusal(db, claim_many(claims), "ZF010");
  }
  const std::string with_writer = "SELECT oplog_metadata_upsert_many('n', @, " + quoted(w1) + ")";
  for (const char* value :
       {"NULL", "5", "1.5", "x'00'", "CAST(x'5b5d00' AS TEXT)", "CAST(x'5b005d' AS TEXT)"}) {
    expect_clean_refusal(db, filled(with_writer, value), "ZF010");
  }
}

TEST(ClaimMany, of_a_thousand_keys_is_one_transaction) {
  TemporaryDirectory directory;
  Database db(directory.file("fence.db"));
  int commits = 0;
  sqlite3_commit_hook(
      db.get(), [](void* count) { return ++*static_cast<int*>(count), 0; }, &commits);
  std::string claims = "[";
  for (int i = 0; i < 1000; ++i) {
    claims += (i == 0 ? "" : ",") + filled(R"({"key":"k@","epoch":1})", std::to_string(i));
  }
  EXPECT_OK(db, claim_many(claims + "]"));
  sqlite3_commit_hook(db.get(), nullptr, nullptr);
  EXPECT_EQ(commits, 1);
  EXPECT_EQ(db.value("SELECT count(*) FROM oplog_metadata"), "1000");
}

TEST(NotInstalled, is_ZF012_after_the_check_of_the_arguments_and_names_fence_install) {
  Database db(":memory:", Setup::loaded);
  expect_clean_refusal(db, claim("k", 1, "no uuid"), "ZF010");
  expect_clean_refusal(db, append("", 1, w1, 3, "x"), "ZF010");
  for (const std::string& call :
       {claim("k", 1, w1), claim_many("[]"), append_many("k", 7, w1, "[]", ""),
        "SELECT try_oplog_metadata_upsert('n', 'k', 8, " + quoted(w1) + ")",
        std::string("SELECT * FROM oplog_read('n', 'k')")}) {
    expect_clean_refusal(db, call, "ZF012");
    EXPECT_NE(db.exec(call).message.find("fence_install()"), std::string::npos) << call;
  }
  EXPECT_OK(db, "SELECT fence_install();" + claim("k", 1, w1));
}

class Check : public OwnedLog {};

TEST_F(Check, asserts_nothing) {
  ASSERT_OK(db, claim("j", 3, w2));
  ASSERT_OK(db, "BEGIN IMMEDIATE");
  EXPECT_REFUSED(db, check("k", 6, w1), "ZF001", auth);
  EXPECT_OK(db, append("k", 7, w1, 3, "three")) << "6 was only asked about";
  EXPECT_OK(db, "COMMIT");
}

TEST_F(Check, is_good_after_BEGIN_IMMEDIATE_and_as_the_first_read_of_a_transaction) {
  ASSERT_OK(db, "BEGIN IMMEDIATE");
  EXPECT_EQ(db.value(check("k", 7, w1)), "1");
  EXPECT_EQ(db.value(check("k", 7, w1)), "1");
  ASSERT_OK(db, "COMMIT");
  ASSERT_OK(db, "BEGIN");
  EXPECT_EQ(db.value(check("k", 7, w1)), "1");
  ASSERT_OK(db, append("k", 7, w1, 3, "three"));
  EXPECT_EQ(db.value(check("k", 7, w1)), "1") << "writing, so nobody else is";
  ASSERT_OK(db, "COMMIT");
}

class CheckSnapshot : public FileTest {
 protected:
  CheckSnapshot() {
    EXPECT_OK(old_owner, "PRAGMA journal_mode = WAL");
    EXPECT_OK(old_owner, claim("k", 7, w1));
  }
  Database old_owner{path};
  Database new_owner{path};
};

// An effect outside the database must not rest on an answer of yesterday.
TEST_F(CheckSnapshot, that_may_be_old_is_ZF012_and_never_true) {
  ASSERT_OK(old_owner, "BEGIN");
  ASSERT_EQ(old_owner.value("SELECT epoch FROM oplog_metadata"), "7");
  EXPECT_REFUSED(old_owner, check("k", 7, w1), "ZF012", plain_error);
  ASSERT_OK(new_owner, claim("k", 8, w2));
  ASSERT_EQ(old_owner.value("SELECT epoch FROM oplog_metadata"), "7") << "the snapshot is old";
  const Result result = old_owner.exec(check("k", 7, w1));
  EXPECT_TRUE(refused(result, "ZF012", plain_error, "ZF012"));
  EXPECT_NE(result.message.find("BEGIN IMMEDIATE"), std::string::npos) << result.message;
  EXPECT_OK(old_owner, "COMMIT") << "dooms nothing";
  EXPECT_REFUSED(old_owner, check("k", 7, w1), "ZF001", auth);
}

TEST_F(CheckSnapshot, that_already_shows_the_loss_is_believed) {
  ASSERT_OK(new_owner, claim("k", 8, w2));
  ASSERT_OK(old_owner, "BEGIN");
  ASSERT_EQ(old_owner.value("SELECT epoch FROM oplog_metadata"), "8");
  EXPECT_REFUSED(old_owner, check("k", 7, w1), "ZF001", auth);
  EXPECT_OK(old_owner, "COMMIT");
  EXPECT_OK(new_owner,
            "BEGIN IMMEDIATE; SELECT * FROM oplog_status;" + check("k", 8, w2) + "; COMMIT");
}

TEST_F(CheckSnapshot, of_a_statement_that_reads_a_table_is_one_too) {
  EXPECT_REFUSED(old_owner,
                 "SELECT fence_check('n', 'k', 7, " + quoted(w1) + ") FROM oplog_metadata", "ZF012",
                 plain_error);
}

TEST_F(CheckSnapshot, in_autocommit_is_new_each_time) {
  EXPECT_EQ(old_owner.value(check("k", 7, w1)), "1");
  ASSERT_OK(new_owner, claim("k", 8, w2));
  EXPECT_REFUSED(old_owner, check("k", 7, w1), "ZF001", auth);
}

}  // namespace
}  // namespace fence::test
