// fence_namespace_set, fence_purge and fence_reset: SQLite's types, tampering, other connections.
#include "regress/sqlite/key_calls.h"
#include "regress/sqlite/shard_calls.h"

namespace fence::test {
namespace {

using Rows = std::vector<std::string>;
using Namespace = OwnedLog;

std::string rules(Database& db) {
  return db.value(
      "SELECT mode, identical_repeat, shard_space, floor FROM fence_namespaces"
      " WHERE namespace = 'n'");
}

TEST_F(Namespace, is_listed_once_it_was_set) {
  EXPECT_EQ(rules(db), "no row");
  EXPECT_EQ(db.value(set_mode("optional")), "NULL");
  EXPECT_EQ(rules(db), "optional|0|NULL|NULL");
  EXPECT_EQ(db.value(set_mode("unfenced", ", 1")), "NULL");
  EXPECT_EQ(rules(db), "unfenced|1|NULL|NULL");
  EXPECT_EQ(db.value(set_mode("required", ", 0, NULL")), "NULL");
  EXPECT_EQ(rules(db), "required|0|NULL|NULL");
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_namespaces"), "1");
  EXPECT_EQ(db.value(set_mode("required", ", 1.0")), "NULL") << "a number of JavaScript's";
  EXPECT_EQ(rules(db), "required|1|NULL|NULL");
  EXPECT_EQ(db.value(set_mode("required", ", '0'")), "NULL");
  EXPECT_EQ(rules(db), "required|0|NULL|NULL");
}

TEST_F(Namespace, refuses_what_is_no_mode_or_flag_or_space) {
  for (const char* arguments :
       {"NULL, 'required'", "'', 'required'", "'n', NULL", "'n', ''", "'n', 'REQUIRED'",
        "'n', 'none'", "'n', 1", "'n', x'7265717569726564'", "'n', 'optional', NULL",
        "'n', 'optional', 2", "'n', 'optional', -1", "'n', 'optional', '2'", "'n', 'optional', 0.5",
        "'n', 'optional', 'true'", "'n', 'optional', 0, 5"}) {
    expect_clean_refusal(db, std::string("SELECT fence_namespace_set(") + arguments + ")", "ZF010");
  }
  expect_clean_refusal(db, set_mode("optional", ", 0, 'space'"), "ZF012");
  ASSERT_OK(db, "BEGIN");
  expect_clean_refusal(db, set_mode("optional"), "ZF012");
  ASSERT_OK(db, "COMMIT");
  EXPECT_EQ(rules(db), "no row");
}

TEST_F(Namespace, unfenced_takes_a_writer_of_any_type) {
  ASSERT_OK(db, set_mode("unfenced"));
  EXPECT_OK(db, "SELECT fenced_append('n', 'k', NULL, 5, 3, 'x')");
}

TEST(NamespaceFile, a_mode_that_changed_meanwhile_is_seen_under_the_lock) {
  TemporaryDirectory directory;
  Database one(directory.file("x.db"));
  ASSERT_OK(one, "PRAGMA journal_mode = WAL");
  ASSERT_OK(one, script(claim("k", 7, w1), append("k", 7, w1, 1, "x")));
  Database two(directory.file("x.db"), Setup::loaded);
  ASSERT_OK(two, append("k", 7, w1, 2, "x"));
  ASSERT_OK(one, set_mode("unfenced"));
  EXPECT_REFUSED(two, append("k", 7, w1, 3, "x"), "ZF012", plain_error);
  ASSERT_OK(two, "BEGIN; CREATE TABLE t(x)");
  EXPECT_REFUSED(two, append("k", 7, w1, 3, "x"), "ZF012", plain_error);
  EXPECT_OK(two, "COMMIT") << "a wrong mode dooms nothing";
}

// A mode that somebody edits opens the fence, so it is sealed.
TEST_F(Namespace, a_rule_that_was_changed_unseen_is_ZF020_and_an_impossible_one_ZF019) {
  ASSERT_OK(db, set_mode("required"));
  ASSERT_OK(db, "SELECT fence_config('defensive', 0); DROP TRIGGER fence_namespace_update");
  const std::pair<const char*, const char*> changes[] = {{"mode = 'optional'", "ZF020"},
                                                         {"identical_repeat = 1", "ZF020"},
                                                         {"floor = 0", "ZF020"},
                                                         {"seal = zeroblob(16)", "ZF020"},
                                                         {"mode = 'none'", "ZF019"},
                                                         {"mode = 5", "ZF019"},
                                                         {"identical_repeat = 2", "ZF019"},
                                                         {"floor = -2", "ZF019"},
                                                         {"floor = 'x'", "ZF019"},
                                                         {"shard_space = 'x'", "ZF020"},
                                                         {"shard_space = ''", "ZF019"},
                                                         {"seal = x''", "ZF019"}};
  for (const auto& [change, code] : changes) {
    SCOPED_TRACE(change);
    ASSERT_OK(db, std::string("BEGIN; UPDATE fence_namespace_v1 SET ") + change);
    const int rc = std::string(code) == "ZF020" ? auth : plain_error;
    EXPECT_REFUSED(db, check("k", 7, w1), code, rc);
    EXPECT_REFUSED(db, free_append("k", 3, "x"), code, rc);
    ASSERT_OK(db, "ROLLBACK");
  }
  ASSERT_OK(db, "UPDATE fence_namespace_v1 SET mode = 'optional'");
  for (const std::string& sql :
       {append("k", 7, w1, 3, "x"), free_append("k", 3, "x"), claim("k", 8, w2),
        set_mode("required"), purge(), reset("k", 1), del("k", 7), claim("new", 1, w1)}) {
    EXPECT_REFUSED(db, sql, "ZF020", auth);
  }
  EXPECT_EQ(entries(db), two);
}

using Purge = OwnedLog;

TEST_F(Purge, of_age_0_takes_keys_that_were_deleted_under_a_clock_that_was_ahead) {
  wall_clock_ahead_s = 3600;
  ASSERT_OK(db, script(claim("a", 9, w1), del("a", 9)));
  wall_clock_ahead_s = 0;
  EXPECT_EQ(db.value(purge(1)), "0");
  EXPECT_EQ(db.value(purge(0)), "1");
}

// Else a lowered floor would pass on to the namespace, sealed.
TEST_F(Purge, of_a_record_that_was_changed_unseen_is_ZF020_and_forgets_nothing) {
  ASSERT_OK(db, script(del("k", 7), claim("a", 1, w1), del("a", 1)));
  ASSERT_OK(db, "SELECT fence_config('defensive', 0); DROP TRIGGER fence_meta_update");
  ASSERT_OK(db, "UPDATE fence_meta_v1 SET epoch = 2 WHERE key = 'k'");
  const Rows before = contents(db);
  const Result result = db.exec(purge());
  EXPECT_TRUE(refused(result, "ZF020", auth, "ZF020"));
  EXPECT_EQ(detail(result, "key"), "k");
  EXPECT_EQ(contents(db), before);
}

TEST_F(Purge, of_a_key_with_values_that_somebody_put_there_is_refused) {
  ASSERT_OK(db, del("k", 7));
  ASSERT_OK(db, "SELECT fence_config('defensive', 0); DROP TRIGGER fence_value_insert");
  ASSERT_OK(db, "INSERT INTO fence_value_v1 VALUES ('n', 'k', 'v', 7, x'', x'', x'')");
  const Rows before = contents(db);
  EXPECT_REFUSED(db, purge(), "ZF020", auth);
  EXPECT_EQ(contents(db), before);
}

using Reset = OwnedLog;

// An entry with the epoch of the floor that is left is nobody's.
TEST_F(Reset, makes_room_for_no_entry_of_somebody_else) {
  ASSERT_OK(db, reset("k", 3));
  ASSERT_OK(db, "SELECT fence_config('defensive', 0); DROP TRIGGER fence_oplog_insert");
  ASSERT_OK(db,
            "INSERT INTO fence_oplog_v1 VALUES ('n', 'k', 3, 3, zeroblob(16), x'', 0,"
            " zeroblob(16))");
  EXPECT_REFUSED(db, claim("k", 4, w1), "ZF020", auth);
}

// The owner that was reset cannot write from a snapshot of before.
TEST(ResetFile, leaves_no_way_in_through_an_old_snapshot) {
  TemporaryDirectory directory;
  Database administrator(directory.file("x.db"));
  ASSERT_OK(administrator, "PRAGMA journal_mode = WAL");
  ASSERT_OK(administrator, claim("k", 9, w2));
  Database owner(directory.file("x.db"), Setup::loaded);
  ASSERT_OK(owner, "BEGIN; SELECT count(*) FROM oplog_status");
  ASSERT_OK(administrator, reset("k", 3));
  EXPECT_EQ(owner.exec(append("k", 9, w2, 1, "x")).rc, SQLITE_BUSY_SNAPSHOT);
  ASSERT_OK(owner, "ROLLBACK");
  EXPECT_REFUSED(owner, append("k", 9, w2, 1, "x"), "ZF003", auth);
}

}  // namespace
}  // namespace fence::test
