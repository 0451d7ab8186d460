// delegation_grant, delegation_renew, delegation_recall, delegation_release: who has a key, by
// which token and for how long. R-numbers are those of the scenarios.
#include "regress/sqlite/lock_calls.h"

namespace fence::test {
namespace {

using Delegations = LockTest;

TEST_F(Delegations, R7_a_cold_key_is_granted_with_a_token) {
  const std::string answer = db.value(grant('a'));
  EXPECT_EQ(db.value("SELECT json_extract(" + quoted(answer) + ", '$.remaining_ms')"), "30000");
  EXPECT_EQ(answer.substr(answer.find(",\"recovery\"")), ",\"recovery\":false,\"home\":\"local\"}");
  const std::string granted = db.value("SELECT json_extract(" + quoted(answer) + ", '$.token')");
  EXPECT_EQ(granted.size(), 50U);
  EXPECT_EQ(granted.substr(0, 17), "0000000000000001-") << "the epoch of the membership";
  EXPECT_EQ(db.value("SELECT scope, key, holder, recalled, recovery, remaining_ms BETWEEN 29000 AND"
                     " 30000 FROM delegations"),
            "s|k|" + holder_seen('a') + "|0|0|1");
  EXPECT_EQ(db.rows("SELECT * FROM delegations").size(), 1U);
  for (const std::string& row : db.rows("SELECT * FROM fence_delegation_v1")) {
    EXPECT_EQ(row.find("aaaaaaaa"), std::string::npos) << "the holder is a capability";
  }
}

TEST_F(Delegations, R12_who_comes_second_is_told_who_has_the_key) {
  const std::string held_by = token(grant('a'));
  const Result refusal = db.exec(grant('b'));
  EXPECT_TRUE(refused(refusal, "ZF016", plain_error, "ZF016"));
  EXPECT_EQ(detail(refusal, "stored_holder"), holder_seen('a'));
  EXPECT_EQ(detail(refusal, "stored_token"), held_by);
  EXPECT_EQ(detail(refusal, "asserted_holder"), holder_seen('b'));
  EXPECT_EQ(held(), "k=a");
  EXPECT_EQ(db.value(release_lock('a', held_by)), "1");
  EXPECT_EQ(member(grant('b'), "recovery"), "0") << "it was released cleanly";
}

TEST_F(Delegations, R10_a_renewal_has_a_greater_token_and_a_later_deadline) {
  const std::string first = token(grant('a'));
  const char left[] = "SELECT remaining_ms BETWEEN 25000 AND 30000 FROM delegations";
  std::string last = first;
  for (const std::string& call :
       {grant('a'), renew_lock('a', first), grant('a', "k", 30000, "0, 'request'")}) {
    clock_ahead_ms += 20000;
    EXPECT_EQ(db.value(left), "0");
    const std::string next = token(call);
    EXPECT_LT(last, next) << "text order is token order";
    EXPECT_EQ(db.value(left), "1") << call;
    last = next;
  }
  EXPECT_LT(last, token(renew_lock('a', first, 100))) << "any token of the tenure will do";
  EXPECT_EQ(db.value(left), "1") << "never an earlier deadline";
}

TEST_F(Delegations, R31_R37_a_lease_that_has_lapsed_is_free_after_the_skew) {
  token(grant('a'));
  clock_ahead_ms += 30000;
  EXPECT_EQ(held(), "") << "for its holder it is over";
  EXPECT_EQ(outcome(grant('b')), "ZF016");
  clock_ahead_ms += 100;
  EXPECT_EQ(outcome(grant('b')), "ZF016");
  clock_ahead_ms += 100;
  EXPECT_EQ(member(grant('b'), "recovery"), "1") << "what he left may be half done";
  EXPECT_EQ(held(), "k=b");
}

TEST_F(Delegations, R28_what_was_recalled_is_not_renewed_and_ends_after_the_grace) {
  const std::string lost = token(grant('a'));
  EXPECT_EQ(db.value(recall("other")), "0");
  EXPECT_EQ(db.value(recall()), "1");
  const std::string row = db.value("SELECT * FROM fence_delegation_v1");
  clock_ahead_ms += 100;
  EXPECT_EQ(db.value(recall()), "1") << "R26: sent twice";
  EXPECT_EQ(db.value("SELECT * FROM fence_delegation_v1"), row);
  EXPECT_EQ(db.rows("SELECT * FROM delegation_pending(" + quoted(holder_uuid('a')) + ")"),
            Rows{"s|k|" + lost});
  EXPECT_EQ(db.rows("SELECT * FROM delegation_pending(" + quoted(holder_uuid('b')) + ")"), Rows{});
  EXPECT_EQ(outcome(renew_lock('a', lost)), "ZF016");
  EXPECT_EQ(outcome(grant('a')), "ZF016");
  EXPECT_EQ(outcome(grant('b')), "ZF016");
  clock_ahead_ms += 200;
  EXPECT_EQ(db.value(recall()), "0");
  EXPECT_EQ(outcome(renew_lock('a', lost)), "ZF008");
  EXPECT_EQ(db.value(release_lock('a', lost)), "0");
  EXPECT_EQ(member(grant('b'), "recovery"), "1");
}

TEST_F(Delegations, R44_M2_only_the_holder_gives_back_and_only_by_the_newest_token) {
  const std::string first = token(grant('a'));
  const std::string last = token(grant('a'));
  for (const std::string& call :
       {release_lock('b', last), release_lock('a', first), release_lock('a', ""),
        release_lock('a', "x"), release_lock('a', std::string(16, 'f') + "-" + last.substr(17)),
        release_lock('a', last, "other"),
        std::string("SELECT delegation_release('s', 'k', " + quoted(holder_uuid('a')) + ", NULL)"),
        std::string("SELECT delegation_release('s', 'k', " + quoted(holder_uuid('a')) + ", 7)")}) {
    EXPECT_EQ(db.value(call), "0") << call;
  }
  EXPECT_EQ(held(), "k=a");
  EXPECT_EQ(db.value(release_lock('a', last)), "1");
  EXPECT_EQ(db.value(release_lock('a', last)), "0");
}

TEST_F(Delegations, M2_a_renewal_by_a_token_that_is_not_the_live_one_is_ZF008) {
  const std::string lost = token(grant('a'));
  EXPECT_EQ(db.value(release_lock('a', lost)), "1");
  const std::string live = token(grant('b'));
  for (const std::string& text : {lost, std::string(), std::string("x"), live.substr(1), live + "0",
                                  std::string("7fffffffffffffff-7fffffffffffffff-7fffffffffffffff"),
                                  std::string("ffffffffffffffff-ffffffffffffffff-ffffffffffffffff"),
                                  live.substr(0, 34) + "7fffffffffffffff"}) {
    EXPECT_EQ(outcome(renew_lock('b', text)), "ZF008") << text;
  }
  EXPECT_EQ(outcome(renew_lock('a', live)), "ZF008") << "another holder's";
  EXPECT_EQ(outcome(renew_lock('a', lost)), "ZF008");
  EXPECT_EQ(outcome(renew_lock('b', live, 30000, "none")), "ZF008");
  EXPECT_EQ(token(renew_lock('b', live)) > live, true);
}

TEST_F(Delegations, request_that_comes_again_grants_nothing_anew) {
  const std::string call = grant('a', "k", 30000, "0, 'r-1'");
  const std::string granted = token(call);
  EXPECT_EQ(token(call), granted);
  EXPECT_EQ(db.value(release_lock('a', granted)), "1");
  EXPECT_EQ(token(call), granted) << "a late duplicate";
  EXPECT_EQ(held(), "") << "which holds nothing";
  EXPECT_EQ(outcome(renew_lock('a', granted)), "ZF008");
  const std::string next = token(grant('a', "k", 30000, "0, 'r-2'"));
  EXPECT_GT(next, granted);
  EXPECT_EQ(outcome(grant('b', "k", 30000, "0, 'r-2'")), "ZF016") << "another holder's request";
  clock_ahead_ms += 30000;
  EXPECT_GT(token(grant('a', "k", 30000, "0, 'r-2'")), next) << "its deadline is over";
}

TEST_F(Delegations, R64_a_grant_that_is_repeated_answers_the_recovery_of_the_tenure) {
  token(grant('a'));
  clock_ahead_ms += 30200;
  EXPECT_EQ(member(grant('b'), "recovery"), "1");
  EXPECT_EQ(member(grant('b'), "recovery"), "1") << "the first answer may have been lost";
  const std::string last = db.value("SELECT token FROM delegations");
  EXPECT_EQ(member(renew_lock('b', last), "recovery"), "0");
  EXPECT_EQ(member(grant('b'), "recovery"), "1");
}

TEST_F(Delegations, R45_tokens_rise_for_good) {
  std::string last;
  for (int i = 0; i < 20; ++i) {
    const std::string next = token(grant(i % 2 == 0 ? 'a' : 'b'));
    EXPECT_GT(next, last);
    ASSERT_EQ(db.value("SELECT delegation_release_all(" +
                       quoted(holder_uuid(i % 2 == 0 ? 'a' : 'b')) + ")"),
              "1");
    last = next;
  }
}

TEST_F(Delegations, calls_about_all_keys_of_a_holder) {
  for (const char* key : {"c", "a", "b", "d"}) {
    ASSERT_OK(db, grant('a', key));
  }
  ASSERT_OK(db, grant('b', "e"));
  ASSERT_OK(db, recall("b"));
  clock_ahead_ms += 10000;
  ASSERT_OK(db, grant('a', "b"));
  ASSERT_OK(db, recall("d"));
  const std::string all = "SELECT delegation_renew_all(" + quoted(holder_uuid('a')) + ", 40000)";
  EXPECT_EQ(db.rows("SELECT json_extract(value, '$.scope'), json_extract(value, '$.key'),"
                    " json_extract(value, '$.remaining_ms') FROM json_each((" +
                    all + "))"),
            (Rows{"s|a|40000", "s|b|40000", "s|c|40000"}))
      << "without what was recalled";
  EXPECT_EQ(db.value("SELECT count(*) FROM json_each((" + all +
                     ")) JOIN delegations ON token = json_extract(value, '$.token')"),
            "3");
  EXPECT_EQ(db.value("SELECT delegation_release_all(" + quoted(holder_uuid('a')) + ")"), "4");
  EXPECT_EQ(db.value("SELECT delegation_release_all(" + quoted(holder_uuid('a')) + ")"), "0");
  EXPECT_EQ(held(), "e=b");
  EXPECT_EQ(db.value(all), "[]");
}

// There a recall asks only.
TEST_F(Delegations, of_an_external_scope_are_held_to_their_deadline) {
  const std::string all = quoted(holder_uuid('a'));
  ASSERT_OK(db, "SELECT delegation_scope_set('s', 'external')");
  const std::string held_by = token(grant('a'));
  ASSERT_OK(db, grant('a', "l") + ";" + recall());
  clock_ahead_ms += 10000;
  EXPECT_EQ(held(), "k=a l=a");
  EXPECT_EQ(db.value("SELECT remaining_ms, recalled FROM delegations WHERE key = 'k'"), "20000|1");
  EXPECT_EQ(db.rows("SELECT * FROM delegation_pending(" + all + ")"), Rows{"s|k|" + held_by});
  EXPECT_EQ(outcome(grant('b')), "ZF016");
  EXPECT_EQ(db.value("SELECT delegation_release_all(" + all + ")"), "2");
  EXPECT_EQ(held(), "");
  EXPECT_OK(db, grant('b'));
}

TEST_F(Delegations, of_several_scopes_are_renewed_each_by_its_own_rules) {
  const std::string all = quoted(holder_uuid('a'));
  ASSERT_OK(db, "SELECT delegation_scope_set('s', 'external');" + grant('a', "k", 1000) + ";" +
                    recall() + "; SELECT delegation_grant('t', 'k', " + all + ", 1000, 0)");
  EXPECT_EQ(db.value("SELECT json_array_length(delegation_renew_all(" + all + ", 30000))"), "1");
  EXPECT_EQ(db.rows("SELECT scope, longest_ms FROM fence_scope_v1"), Rows{"s|1000"});
}

TEST_F(Delegations, calls_in_a_transaction_are_refused_and_doom_nothing) {
  const std::string held_by = token(grant('a'));
  const std::string all = quoted(holder_uuid('a'));
  const std::string calls[] = {grant('a'),
                               grant('b', "k", 30000, "1000"),
                               renew_lock('a', held_by),
                               recall(),
                               "SELECT delegation_renew_all(" + all + ", 30000)",
                               "SELECT delegation_accept('s', 'k', " + all + ", '')"};
  for (const std::string& call : calls) {
    ASSERT_OK(db, "BEGIN");
    EXPECT_REFUSED(db, call, "ZF012", plain_error);
    ASSERT_OK(db, "COMMIT");
  }
  ASSERT_OK(db, "CREATE TABLE t(v)");
  EXPECT_REFUSED(db, "INSERT INTO t " + grant('a'), "ZF012", plain_error);
}

TEST_F(Delegations, a_wait_is_refused_where_a_snapshot_is_pinned) {
  ASSERT_OK(db, "CREATE TABLE t(v); INSERT INTO t VALUES (1)");
  EXPECT_REFUSED(db, grant('a', "k", 30000, "1") + " FROM t", "ZF012", plain_error);
  EXPECT_OK(db, grant('a', "k", 30000, "0") + " FROM t");
  Statement open(db, "SELECT v FROM t");
  ASSERT_EQ(open.step(), SQLITE_ROW);
  EXPECT_REFUSED(db, grant('a', "k", 30000, "1"), "ZF012", plain_error);
  EXPECT_OK(db, grant('a'));
  open.finalize();
  ASSERT_OK(db,
            "ATTACH ':memory:' AS other; CREATE TABLE other.t(v);"
            "INSERT INTO other.t VALUES (1); CREATE TEMP TABLE mine AS SELECT 1");
  for (const char* table : {"other.t", "temp.mine"}) {
    Statement elsewhere(db, std::string("SELECT * FROM ") + table);
    ASSERT_EQ(elsewhere.step(), SQLITE_ROW);
    EXPECT_REFUSED(db, grant('a', "k", 30000, "1"), "ZF012", plain_error)
        << "it keeps main's snapshot from ending, too";
  }
  EXPECT_OK(db, grant('a', "k", 30000, "1"));
}

TEST_F(Delegations, R6_keys_and_scopes_are_told_apart_byte_by_byte) {
  ASSERT_OK(db, grant('a', "c") + ";" + grant('b', "C") + ";" + grant('a', "c "));
  EXPECT_OK(db, "SELECT delegation_grant('S', 'c', " + quoted(holder_uuid('b')) + ", 1000, 0)");
  EXPECT_EQ(db.value("SELECT count(*) FROM delegations"), "4");
}

}  // namespace
}  // namespace fence::test
