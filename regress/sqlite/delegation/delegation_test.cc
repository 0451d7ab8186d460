// delegation_grant, delegation_renew, delegation_recall, delegation_release and memberships: who
// has a key, by which token and for how long. R-numbers are those of the scenarios.
#include "regress/sqlite/lock_calls.h"

namespace fence::test {
namespace {

using Delegations = LockTest;

TEST_F(Delegations, R10_a_renewal_has_a_greater_token_and_a_later_deadline) {
  EXPECT_EQ(member(grant('a'), "remaining_ms"), "30000");
  const std::string first = token(grant('a'));
  EXPECT_EQ(first.substr(0, 17), "0000000000000001-") << "the epoch of the membership";
  EXPECT_EQ(db.value("SELECT delegation_release('s', 'k', " + quoted(holder_uuid('a')) + ", 7)"),
            "0");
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

TEST_F(Delegations, a_release_writes_only_its_row_and_the_index_of_holders) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL");
  const std::string granted = token(grant('a'));
  ASSERT_OK(db, "PRAGMA wal_checkpoint(TRUNCATE)");
  EXPECT_EQ(db.value(release_lock('a', granted)), "1");
  EXPECT_EQ(db.value("PRAGMA wal_checkpoint"), "0|2|2") << "busy, pages written, pages copied";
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

TEST_F(Delegations, R64_a_grant_that_is_repeated_answers_the_recovery_of_the_tenure) {
  token(grant('a'));
  clock_ahead_ms += 30200;
  EXPECT_EQ(member(grant('b'), "recovery"), "1");
  EXPECT_EQ(member(grant('b'), "recovery"), "1") << "the first answer may have been lost";
  const std::string last = db.value("SELECT token FROM delegations");
  EXPECT_EQ(member(renew_lock('b', last), "recovery"), "0");
  EXPECT_EQ(member(grant('b'), "recovery"), "1");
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

using Membership = LockTest;

TEST_F(Membership, R54_a_request_says_where_it_is_from) {
  ASSERT_OK(db, "SELECT membership_install(2, '[\"local\"]', '[\"n1\", \"n2\"]')");
  EXPECT_EQ(outcome(grant('a')), "ZF018");
  EXPECT_EQ(outcome(grant('a', "k", 1000, "0, NULL, 'n3'")), "ZF018");
  EXPECT_EQ(outcome(grant('a', "k", 1000, "0, NULL, 'n1', 1")), "ZF015");
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_delegation_v1"), "0") << "nothing is allocated";
  const std::string granted = token(grant('a', "k", 1000, "0, NULL, 'n1', 2"));
  EXPECT_GT(token(renew_lock('a', granted)), granted) << "who holds need not say it again";
}

TEST_F(Membership, R57_what_counts_outside_keeps_others_waiting_and_not_its_holder) {
  ASSERT_OK(db, "SELECT delegation_scope_set('s', 'external')");
  ASSERT_OK(db, grant('a') + ";" + grant('a', "l"));
  ASSERT_OK(db, R"(SELECT membership_install(2, '["local", "local"]'))");
  EXPECT_EQ(outcome(grant('b')), "ZF016");
  EXPECT_EQ(member(grant('a'), "recovery"), "1");
  clock_ahead_ms += 30200;
  EXPECT_OK(db, grant('b', "l"));
}

TEST_F(Membership, R61_is_drained_when_nothing_is_outstanding) {
  const auto drained = [&] {
    return db.value(
        "SELECT json_extract(d, '$.complete'), json_extract(d, '$.waiting_for'),"
        " json_extract(d, '$.outstanding'), json_array_length(d, '$.holders')"
        " FROM (SELECT membership_drain_status() AS d)");
  };
  ASSERT_OK(db, grant('a') + ";" + grant('a', "l") + ";" + grant('b', "m", 60000));
  EXPECT_EQ(drained(), "0|leaving|3|2");
  ASSERT_OK(db, R"(SELECT membership_stage(2, '["other"]'))");
  EXPECT_EQ(drained(), "0|delegations|3|2");
  clock_ahead_ms += 30000;
  EXPECT_EQ(drained(), "0|delegations|3|2") << "clocks differ";
  clock_ahead_ms += 200;
  EXPECT_EQ(drained(), "0|delegations|1|1");
  EXPECT_EQ(db.value("SELECT json_extract(membership_drain_status(), '$.holders[0].holder')"),
            holder_seen('b'));
  clock_ahead_ms += 30000;
  EXPECT_EQ(drained(), "1|NULL|0|0");
}

}  // namespace
}  // namespace fence::test
