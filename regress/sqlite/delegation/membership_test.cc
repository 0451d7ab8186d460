// Who arbitrates record locks: membership_install and its kin, home_of. R-numbers are those of the
// scenarios.
#include "regress/sqlite/lock_calls.h"

namespace fence::test {
namespace {

class Membership : public LockTest {
 protected:
  // "1 active local", or the code of a refusal.
  std::string now(const std::string& call = "SELECT membership_current()") {
    const std::string answer = outcome(call);
    return answer[0] != '{' ? answer
                            : db.value(
                                  "SELECT j ->> 'epoch' || ' ' || (j ->> 'state') || ' ' ||"
                                  " (SELECT group_concat(value) FROM json_each(j, '$.homes'))"
                                  " FROM (SELECT " +
                                  quoted(answer) + " AS j)");
  }
  std::string install(int epoch, const std::string& homes) {
    return now(call("install", epoch, homes));
  }
  std::string stage(int epoch, const std::string& homes) {
    return now(call("stage", epoch, homes));
  }
  std::string activate(int epoch) {
    return now("SELECT membership_activate(" + std::to_string(epoch) + ")");
  }
  static std::string call(const std::string& verb, int epoch, const std::string& homes) {
    return "SELECT membership_" + verb + "(" + std::to_string(epoch) + ", " + quoted(homes) + ")";
  }
};

TEST_F(Membership, of_a_fresh_file_is_this_database_alone) {
  EXPECT_EQ(now(), "1 active local");
  EXPECT_EQ(db.value("SELECT home_of('s', 'k')"), "local");
  EXPECT_EQ(member("SELECT membership_current()", "participants"), "NULL");
  EXPECT_EQ(member("SELECT membership_current()", "home"), "local");
  EXPECT_EQ(member("SELECT membership_current()", "digest").size(), 32U);
}

TEST_F(Membership, R1_R59_order_and_repeats_change_nothing) {
  const std::string digest =
      "SELECT json_extract(membership_install(2, '[\"b\", \"local\", \"a\"]'),"
      " '$.digest')";
  const std::string first = db.value(digest);
  EXPECT_EQ(install(2, "[\"local\",\"a\",\"b\",\"a\"]"), "2 active a,b,local");
  EXPECT_EQ(db.value(digest), first);
  EXPECT_EQ(install(2, "[\"local\",\"a\"]"), "ZF015");
  EXPECT_EQ(install(3, "[\"local\",\"a\"]"), "3 active a,local");
  EXPECT_NE(member("SELECT membership_current()", "digest"), first);
}

TEST_F(Membership, R3_R54_a_key_of_another_home_is_not_granted_here) {
  ASSERT_EQ(install(2, "[\"local\", \"other\", \"third\"]"), "2 active local,other,third");
  int own = 0;
  for (int i = 0; i < 60; ++i) {
    const std::string key = "k" + std::to_string(i);
    const std::string home = db.value("SELECT home_of('s', " + quoted(key) + ")");
    const Result granted = db.exec(grant('a', key));
    if (home == "local") {
      EXPECT_TRUE(succeeded(granted));
      ++own;
    } else {
      EXPECT_TRUE(refused(granted, "ZF014", plain_error, "ZF014"));
      EXPECT_EQ(detail(granted, "home"), home);
      EXPECT_EQ(outcome(recall(key)), "ZF014");
      EXPECT_EQ(outcome(renew_lock('a', "x", 1000, key)), "ZF014");
    }
  }
  EXPECT_GT(own, 5);
  EXPECT_LT(own, 40);
}

TEST_F(Membership, R2_R3_shares_keys_out_evenly_and_moves_only_those_of_who_leaves) {
  const auto note_homes = [&](const std::string& table) {
    ASSERT_OK(db, "CREATE TABLE " + table +
                      " AS WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE"
                      " i < 600) SELECT i, home_of('s', 'k' || i) AS home FROM n");
  };
  ASSERT_EQ(install(2, "[\"a\", \"b\", \"local\"]"), "2 active a,b,local");
  note_homes("three");
  EXPECT_EQ(db.value("SELECT count(*), min(keys) > 150 FROM (SELECT count(*) AS keys FROM three"
                     " GROUP BY home)"),
            "3|1");
  ASSERT_EQ(install(3, "[\"a\", \"local\"]"), "3 active a,local");
  note_homes("two");
  EXPECT_EQ(db.value("SELECT count(*) FROM three JOIN two USING (i) WHERE three.home <> 'b' AND"
                     " three.home <> two.home"),
            "0");
  EXPECT_EQ(db.value("SELECT count(*) FROM two WHERE home = 'b'"), "0");
}

TEST_F(Membership, R54_a_request_says_where_it_is_from) {
  ASSERT_OK(db, "SELECT membership_install(2, '[\"local\"]', '[\"n1\", \"n2\"]')");
  EXPECT_EQ(outcome(grant('a')), "ZF018");
  EXPECT_EQ(outcome(grant('a', "k", 1000, "0, NULL, 'n3'")), "ZF018");
  EXPECT_EQ(outcome(grant('a', "k", 1000, "0, NULL, 'n1', 1")), "ZF015");
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_delegation_v1"), "0") << "nothing is allocated";
  const std::string granted = token(grant('a', "k", 1000, "0, NULL, 'n1', 2"));
  EXPECT_GT(token(renew_lock('a', granted)), granted) << "who holds need not say it again";
}

TEST_F(Membership, R55_R56_only_moves_forward) {
  const std::string held_by = token(grant('a'));
  EXPECT_EQ(stage(2, "[\"local\", \"b\"]"), "2 staged b,local");
  EXPECT_EQ(db.value("SELECT home_of('s', 'k')"), "NULL");
  EXPECT_EQ(outcome(grant('a')), "ZF015");
  EXPECT_EQ(outcome(renew_lock('a', held_by)), "ZF015");
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_lock('a', held_by), "ZF008", auth);
  ASSERT_OK(db, "ROLLBACK");
  EXPECT_EQ(db.value(release_lock('a', held_by)), "1") << "so that nobody has to wait it out";
  EXPECT_EQ(activate(3), "ZF015");
  EXPECT_EQ(activate(1), "ZF015");
  EXPECT_EQ(stage(1, "[\"local\"]"), "ZF015");
  EXPECT_EQ(stage(2, "[\"local\", \"c\"]"), "2 staged local") << "R60: whoever is to leave leaves";
  EXPECT_EQ(activate(2), "2 active local");
  EXPECT_EQ(activate(2), "2 active local");
  EXPECT_EQ(stage(2, "[\"local\"]"), "2 active local") << "a repeat that comes late";
  EXPECT_EQ(stage(2, "[\"b\"]"), "ZF015");
  EXPECT_EQ(outcome(renew_lock('a', held_by)), "ZF008") << "R58";
  EXPECT_EQ(member(grant('b'), "recovery"), "1") << "another home may have granted it meanwhile";
}

TEST_F(Membership, R57_what_counts_outside_keeps_others_waiting_and_not_its_holder) {
  ASSERT_OK(db, "SELECT delegation_scope_set('s', 'external')");
  ASSERT_OK(db, grant('a') + ";" + grant('a', "l"));
  ASSERT_EQ(install(2, "[\"local\", \"local\"]"), "2 active local");
  EXPECT_EQ(outcome(grant('b')), "ZF016");
  EXPECT_EQ(member(grant('a'), "recovery"), "1");
  clock_ahead_ms += 30200;
  EXPECT_OK(db, grant('b', "l"));
}

TEST_F(Membership, R4_without_homes_nobody_arbitrates) {
  EXPECT_EQ(outcome("SELECT json_extract(membership_install(2, '[]'), '$.homes')"), "[]");
  EXPECT_EQ(db.value("SELECT home_of('s', 'k')"), "NULL");
  EXPECT_EQ(outcome(grant('a')), "ZF015");
}

TEST_F(Membership, ends_when_the_database_is_named_anew) {
  EXPECT_OK(db, "SELECT home_set_name('local')");
  EXPECT_EQ(now(), "1 active local") << "the same name: nothing";
  EXPECT_EQ(outcome("SELECT json_extract(home_set_name('east'), '$.homes')"), "[]");
  EXPECT_EQ(outcome(grant('a')), "ZF015");
  EXPECT_EQ(install(1, "[\"east\"]"), "ZF015") << "or two databases could swap their names";
  EXPECT_EQ(install(2, "[\"east\"]"), "2 active east");
  EXPECT_EQ(member(grant('a'), "home"), "east");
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
  ASSERT_EQ(stage(2, "[\"other\"]"), "2 staged other");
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

TEST_F(Membership, data_away_from_its_home_takes_the_highest_token_only) {
  ASSERT_OK(db,
            "CREATE TABLE t(id TEXT PRIMARY KEY, v INTEGER DEFAULT 0);"
            "SELECT fence_protect('t', 's', '[\"id\"]', NULL, 'delegation')");
  const auto accept = [](char holder, const std::string& token) {
    return "SELECT delegation_accept('s', 'k', " + quoted(holder_uuid(holder)) + ", " +
           quoted(token) + ")";
  };
  const std::string part = "0000000000000002-0000000000000007-000000000000000";
  EXPECT_EQ(outcome(accept('a', part + "5")), "ZF012") << "this is its home";
  ASSERT_EQ(install(2, "[\"other\"]"), "2 active other");
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_lock('a', part + "5"), "ZF012", plain_error);
  ASSERT_OK(db, "COMMIT");
  EXPECT_EQ(outcome(accept('a', part + "5")), "1");
  EXPECT_EQ(outcome(accept('a', part + "5")), "0");
  EXPECT_EQ(outcome(accept('b', part + "5")), "ZF008");
  EXPECT_EQ(outcome(accept('b', part + "4")), "ZF008");
  EXPECT_EQ(outcome(accept('b', "x")), "ZF008");
  EXPECT_OK(db,
            "BEGIN;" + assert_lock('a', part + "5") + "; INSERT INTO t(id) VALUES ('k'); COMMIT");
  EXPECT_EQ(outcome(accept('b', part + "6")), "1");
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_lock('a', part + "5"), "ZF008", auth);
  ASSERT_OK(db, "ROLLBACK");
  EXPECT_OK(db, "BEGIN;" + assert_lock('b', part + "6") + "; UPDATE t SET v = 1; COMMIT");
  ASSERT_EQ(install(3, "[\"other\", \"third\"]"), "3 active other,third");
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_lock('b', part + "6"), "ZF008", auth) << "of another membership";
  ASSERT_OK(db, "ROLLBACK");
}

}  // namespace
}  // namespace fence::test
