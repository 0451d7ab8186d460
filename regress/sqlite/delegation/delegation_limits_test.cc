// What calls about record locks refuse of their arguments, and how many delegations there may be.
// R-numbers are those of the scenarios.
#include "regress/sqlite/lock_calls.h"

namespace fence::test {
namespace {

using DelegationLimits = LockTest;

TEST_F(DelegationLimits, R67_are_reached_by_new_delegations_only) {
  ASSERT_OK(db,
            "SELECT fence_config('max_delegations', 5),"
            " fence_config('max_delegations_per_holder', 3)");
  std::string first = token(grant('a', "1"));
  ASSERT_OK(db, grant('a', "2", 1000) + ";" + grant('a', "3", 1000));
  EXPECT_EQ(outcome(grant('a', "4")), "ZF011");
  const Result refusal = db.exec(grant('a', "4"));
  EXPECT_NE(refusal.message.find("this holder has reached its limit of 3 delegations"),
            std::string::npos);
  ASSERT_OK(db, grant('b', "5", 1000) + ";" + grant('b', "6", 1000));
  EXPECT_NE(
      db.exec(grant('c', "7")).message.find("database has reached its limit of 5 delegations"),
      std::string::npos);
  EXPECT_OK(db, grant('a', "1")) << "a renewal adds none";
  first = token(renew_lock('a', first, 30000, "1"));
  EXPECT_EQ(outcome(grant('c', "1")), "ZF016") << "nor would this";
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_delegation_v1"), "5") << "nothing is allocated";
  clock_ahead_ms += 1200;
  EXPECT_OK(db, grant('a', "8") + ";" + grant('c', "7")) << "what has lapsed does not count";
  EXPECT_EQ(db.value(release_lock('a', first, "1")), "1");
  EXPECT_OK(db, grant('a', "9"));
}

TEST_F(DelegationLimits, room_that_another_connection_has_used_is_gone) {
  Database other(path, Setup::loaded);
  ASSERT_OK(db,
            "SELECT fence_config('max_delegations', 5),"
            " fence_config('max_delegations_per_holder', 3);" +
                grant('a', "1"));
  ASSERT_OK(other, grant('a', "2") + ";" + grant('a', "3"));
  EXPECT_EQ(outcome(grant('a', "4")), "ZF011");
  ASSERT_OK(other, grant('b', "5") + ";" + grant('b', "6"));
  EXPECT_EQ(outcome(grant('c', "7")), "ZF011");
}

TEST_F(DelegationLimits, R67_rows_that_are_over_are_forgotten_and_the_long_one_is_not) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL");
  ASSERT_OK(db, grant('a', "long", 300000));
  for (int i = 0; i < 1300; ++i) {
    ASSERT_OK(db, grant('b', "k" + std::to_string(i), 1000));
    if (i == 700) {
      EXPECT_EQ(db.value("SELECT count(*) FROM fence_delegation_v1"), "702");
      ASSERT_OK(db, "SELECT delegation_release_all(" + quoted(holder_uuid('b')) + ")");
      clock_ahead_ms += 290000;
      ASSERT_OK(db, grant('a', "long", 300000));
      clock_ahead_ms += 20000;
    }
  }
  EXPECT_EQ(db.value("SELECT count(*) < 1010 FROM fence_delegation_v1"), "1");
  EXPECT_EQ(db.value(recall("long")), "1");
  EXPECT_EQ(member(grant('a', "k1"), "recovery"), "0") << "it was released";
}

struct Argument {
  const char* name;
  const char* call;
  std::vector<const char*> wrong;
};

// Each %s is the argument; everything else is right.
const Argument arguments[] = {
    {"lease_ms",
     "delegation_grant('s', 'k', '%h', %s, 0)",
     {"99", "300001", "0", "-1", "NULL", "1e999", "'x'", "99.5", "9223372036854775807", "x'00'"}},
    {"wait_ms",
     "delegation_grant('s', 'k', '%h', 1000, %s)",
     {"-1", "30001", "NULL", "0.5", "''", "9223372036854775808"}},
    {"holder",
     "delegation_grant('s', 'k', %s, 1000, 0)",
     {"NULL", "''", "'me'", "7", "x'00'", "'aaaaaaaa-0000-4000-8000-00000000000'"}},
    {"scope",
     "delegation_grant(%s, 'k', '%h', 1000, 0)",
     {"NULL", "''", "7", "x'61'", "char(0)", "printf('%256s', 'x')"}},
    {"key",
     "delegation_grant('s', %s, '%h', 1000, 0)",
     {"NULL", "''", "7.5", "x'61'", "'a' || char(0)", "printf('%1025s', 'x')"}},
    {"request_id",
     "delegation_grant('s', 'k', '%h', 1000, 0, %s)",
     {"''", "7", "x'61'", "printf('%256s', 'x')"}},
    {"node", "delegation_grant('s', 'k', '%h', 1000, 0, NULL, %s)", {"''", "7", "x'61'"}},
    {"membership_epoch",
     "delegation_grant('s', 'k', '%h', 1000, 0, NULL, NULL, %s)",
     {"0", "-1", "1.5", "'x'", "9223372036854775808"}},
    {"lease_ms of a renewal", "delegation_renew('s', 'k', '%h', '', %s)", {"99", "NULL", "300001"}},
    {"holder of a renewal", "delegation_renew_all(%s, 1000)", {"NULL", "'x'"}},
    {"key of a recall", "delegation_recall('s', %s)", {"NULL", "''", "7.5"}},
    {"holder of a release", "delegation_release('s', 'k', %s, '')", {"NULL", "'x'", "7"}},
    {"holder of an assertion", "delegation_assert('s', 'k', %s, '')", {"NULL", "'x'", "7"}},
    {"scope of effects", "delegation_scope_set(%s, 'external')", {"NULL", "''", "7"}},
    {"effects", "delegation_scope_set('s', %s)", {"NULL", "''", "'External'", "7", "x'00'"}},
    {"epoch", "membership_install(%s, '[]')", {"0", "-1", "NULL", "'x'", "1.5"}},
    {"homes",
     "membership_install(2, %s)",
     {"NULL", "''", "'{}'", "'[1]'", "'[\"\"]'", "'[\"a\", null]'", "7", "'[\"a\"'", "x'5b'"}},
    {"participants", "membership_stage(2, '[\"a\"]', %s)", {"''", "'[1]'", "'\"a\"'", "7"}},
    {"epoch to activate", "membership_activate(%s)", {"0", "NULL", "'x'"}},
    {"name", "home_set_name(%s)", {"NULL", "''", "7", "printf('%256s', 'x')"}},
    {"scope of a home", "home_of(%s, 'k')", {"NULL", "''", "7"}},
};

TEST_F(DelegationLimits, arguments_that_cannot_be_are_ZF010) {
  for (const Argument& argument : arguments) {
    for (const std::string wrong : argument.wrong) {
      std::string call = argument.call;
      if (const size_t at = call.find("%h"); at != std::string::npos) {
        call.replace(at, 2, holder_uuid('a'));
      }
      call.replace(call.find("%s"), 2, wrong);
      EXPECT_REFUSED(db, "SELECT " + call, "ZF010", plain_error) << argument.name << " " << wrong;
    }
  }
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_delegation_v1"), "0");
  EXPECT_REFUSED(db, "SELECT * FROM delegation_pending(NULL)", "ZF010", plain_error);
  EXPECT_REFUSED(db, "SELECT * FROM delegation_pending('x')", "ZF010", plain_error);
  EXPECT_REFUSED(db, "SELECT * FROM delegation_pending", "ZF010", plain_error);
}

TEST_F(DelegationLimits, values_at_the_ends_of_their_ranges_are_taken) {
  const std::string longest = "printf('%.255c', 'x')";
  const std::string holder = quoted(holder_uuid('a'));
  EXPECT_OK(db, "SELECT delegation_grant(" + longest + ", " + longest + ", " + holder +
                    ", 100, 0, " + longest + ", " + longest + ", 1)");
  EXPECT_OK(db, "SELECT delegation_grant('s', 'k', " + holder + ", 300000.0, '0')");
  EXPECT_OK(db,
            "SELECT delegation_grant('s', 'k', '{AAAAAAAA000040008000000000000001}', '300000',"
            " 30000)");
  EXPECT_OK(db, "SELECT home_set_name(" + longest + ")");
  EXPECT_OK(db, "SELECT membership_install(9223372036854775807, json_array(" + longest + "))");
  EXPECT_EQ(db.value("SELECT length(home_of('s', 'k'))"), "255");
  EXPECT_EQ(token(grant('a')).substr(0, 17), "7fffffffffffffff-");
}

// As limits_test.cc asks of the other calls.
TEST_F(DelegationLimits, of_the_connection_and_its_switches_leave_room_for_every_call) {
  const std::string all = quoted(holder_uuid('a'));
  const std::string setups[] = {"SELECT fence_config('authorizer', 1)",
                                "SELECT fence_config('defensive', 0)", "PRAGMA trusted_schema = 0",
                                "PRAGMA recursive_triggers = 1"};
  const std::pair<int, int> limits[] = {{SQLITE_LIMIT_VARIABLE_NUMBER, 2},
                                        {SQLITE_LIMIT_EXPR_DEPTH, 10},
                                        {SQLITE_LIMIT_COLUMN, 10},
                                        {SQLITE_LIMIT_FUNCTION_ARG, 8}};
  const auto expect_all = [&](Database& on) {
    EXPECT_OK(on,
              grant('a') + ";" + grant('a', "k", 60000, "0, 'request'") + ";" + grant('a', "l"));
    EXPECT_EQ(outcome(on, grant('b')), "ZF016");
    EXPECT_OK(on, recall("l") + "; SELECT * FROM delegation_pending(" + all +
                      "); SELECT delegation_renew_all(" + all + ", 30000)");
    EXPECT_EQ(outcome(on, "SELECT delegation_release_all(" + all + ")"), "2");
    EXPECT_OK(on, "SELECT delegation_scope_set('s', 'external'); SELECT membership_drain_status()");
  };
  for (const std::string& setup : setups) {
    SCOPED_TRACE(setup);
    Database on(path, Setup::loaded);
    ASSERT_OK(on, setup);
    expect_all(on);
  }
  for (const auto& [limit, value] : limits) {
    SCOPED_TRACE(limit);
    Database on(path, Setup::loaded);
    sqlite3_limit(on.get(), limit, value);
    expect_all(on);
  }
}

TEST_F(DelegationLimits, of_a_membership_are_1024_names) {
  const auto install = [](int epoch, int names) {
    return "WITH RECURSIVE n(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < " +
           std::to_string(names) + ") SELECT json_array_length(membership_install(" +
           std::to_string(epoch) +
           ", (SELECT json_group_array(printf('%.200c%d', 'h', i)) FROM n)), '$.homes')";
  };
  EXPECT_EQ(db.value(install(2, 1024)), "1024");
  EXPECT_EQ(db.value("SELECT length(home_of('s', 'k')) > 200"), "1");
  EXPECT_REFUSED(db, install(3, 1025), "ZF010", plain_error);
}

using Receipts = LockTest;

TEST_F(Receipts, end_with_their_leases) {
  const std::string first = token(grant('a', "k", 1000, "0, 'first'"));
  ASSERT_OK(db, grant('a', "k", 1000, "0, 'second'"));
  clock_ahead_ms += 999;
  EXPECT_EQ(token(grant('a', "k", 1000, "0, 'first'")), first);
  clock_ahead_ms += 1;
  EXPECT_GT(token(grant('a', "k", 1000, "0, 'first'")), first);
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_request_v1"), "1");
}

}  // namespace
}  // namespace fence::test
