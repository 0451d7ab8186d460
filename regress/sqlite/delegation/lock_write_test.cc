// Whoever would have a record lock, or keep one, without asking.
#include <algorithm>
#include <filesystem>

#include "regress/sqlite/lock_calls.h"
#include "regress/sqlite/scene.h"
#include "sqlite_ext/base/own_tables.h"

namespace fence::test {
namespace {

// A holds 'k' and B holds 'l'; the scope is external, and a token of another home was accepted.
class LockAttack : public Attack {
 protected:
  void SetUp() override {
    Attack::SetUp();
    Database db(path, Setup::loaded);
    ASSERT_OK(db, "SELECT delegation_scope_set('s', 'external');" + grant('a') + ";" +
                      grant('b', "l") + "; SELECT membership_install(2, '[\"other\"]');" +
                      "SELECT delegation_accept('s', 'k', " + quoted(holder_uuid('a')) +
                      ", '0000000000000002-0000000000000007-0000000000000005');"
                      "SELECT membership_install(3, '[\"local\"]');" +
                      grant('a') + ";" + grant('b', "l", 30000, "0, 'request'") +
                      "; SELECT fence_acquire('s', 'leased'), fence_depose('s', 'leased'), "
                      "fence_acquire('s', 'leased')");
    accept_changes();
  }

  void expect_usual() {
    expect_untouched();
    Database db(path, Setup::loaded);
    EXPECT_OK(db, grant('a'));
    EXPECT_EQ(db.exec(grant('b')).message.substr(0, 5), "ZF016");
    EXPECT_EQ(errors(db), Rows{});
  }
};

const std::string holder_b = "(SELECT holder FROM fence_delegation_v1 WHERE key = 'l')";

// What the plain half of the triggers refuses as well.
const std::vector<std::string>& writes_of_a_thief() {
  static const std::vector<std::string> writes = {
      "UPDATE fence_delegation_v1 SET holder = " + holder_b + " WHERE key = 'k'",
      "UPDATE fence_delegation_v1 SET counter = counter - 1, first = 0",
      "UPDATE fence_delegation_v1 SET incarnation = 0",
      "UPDATE fence_delegation_v1 SET epoch = 1",
      "UPDATE fence_delegation_v1 SET first = 0",
      "UPDATE fence_delegation_v1 SET key = 'm' WHERE key = 'k'",
      "UPDATE fence_delegation_v1 SET scope = 't'",
      "UPDATE OR REPLACE fence_delegation_v1 SET rowid = 2 WHERE key = 'k'",
      "DELETE FROM fence_delegation_v1",
      "DELETE FROM fence_delegation_v1 WHERE key = 'k'",
      "REPLACE INTO fence_delegation_v1 SELECT scope, 'k', holder, epoch, incarnation, first, "
      "counter,"
      " deadline_ms, recalled_ms, released, recovery, request, seal FROM fence_delegation_v1"
      " WHERE key = 'l'",
      "INSERT INTO fence_delegation_v1 SELECT scope, 'm', holder, epoch, incarnation, first, 99,"
      " deadline_ms, recalled_ms, released, recovery, request, seal FROM fence_delegation_v1",
      "UPDATE fence_home_v1 SET epoch = 2",
      "UPDATE fence_home_v1 SET homes = x'0161'",
      "UPDATE fence_home_v1 SET name = 'other'",
      "UPDATE fence_home_v1 SET epoch = 'x'",
      "DELETE FROM fence_home_v1",
      "REPLACE INTO fence_home_v1 SELECT * FROM fence_home_v1",
      "UPDATE fence_life_v1 SET counter = 1",
      "UPDATE fence_life_v1 SET incarnation = 1",
      "DELETE FROM fence_life_v1",
      "REPLACE INTO fence_life_v1 SELECT * FROM fence_life_v1",
      "UPDATE fence_scope_v1 SET longest_ms = 0",
      "UPDATE fence_scope_v1 SET effects = 'none'",
      "UPDATE fence_scope_v1 SET scope = 't'",
      "DELETE FROM fence_scope_v1",
      "REPLACE INTO fence_scope_v1 SELECT scope, 'database', 0, 0, 0, seal FROM fence_scope_v1",
      "UPDATE fence_token_floor_v1 SET counter = counter - 1",
      "UPDATE fence_token_floor_v1 SET holder = randomblob(16)",
      "UPDATE fence_token_floor_v1 SET key = 'l'",
      "DELETE FROM fence_token_floor_v1",
      "REPLACE INTO fence_token_floor_v1 SELECT * FROM fence_token_floor_v1",
      "UPDATE fence_request_v1 SET deadline_ms = 0",
      "DELETE FROM fence_request_v1",
      "REPLACE INTO fence_request_v1 SELECT * FROM fence_request_v1",
      "UPDATE fence_lease_v1 SET deadline_ms = 0",
      "UPDATE fence_lease_v1 SET epoch = 9",
      "UPDATE fence_lease_v1 SET key = 'k'",
      "DELETE FROM fence_lease_v1",
      "REPLACE INTO fence_lease_v1 SELECT * FROM fence_lease_v1",
      "INSERT INTO fence_lease_v1 VALUES ('n', 'k', 2, x'', 0, 0, 0, x'')",
      "UPDATE fence_history_v1 SET label = 'other'",
      "UPDATE fence_history_v1 SET seq = 2",
      "DELETE FROM fence_history_v1",
      "REPLACE INTO fence_history_v1 SELECT * FROM fence_history_v1",
      "INSERT INTO fence_history_v1(namespace, key, seq, at_ms, cause, epoch) VALUES ('s', "
      "'leased', 2, 0, 'deposed', 9)",
  };
  return writes;
}

// What needs the guard: without it only the seal tells.
const Rows writes_that_seals_tell = {
    "UPDATE fence_delegation_v1 SET deadline_ms = 9223372036854775807 WHERE key = 'k'",
    "UPDATE fence_delegation_v1 SET released = 1 WHERE key = 'k'",
    "UPDATE fence_life_v1 SET counter = counter + 9",
    "UPDATE fence_home_v1 SET epoch = 9",
};

TEST_F(LockAttack, X_no_direct_write_is_taken) {
  expect_writes_refused(writes_of_a_thief(), writes_that_seals_tell);
  Database thief(path, Setup::plain);
  expect_no_guard(thief, "INSERT INTO fence_waiter_v1 VALUES (99, 's', 'k', x'', 0, 0, 0, x'')");
  expect_no_blob("fence_delegation_v1", "holder");
  expect_no_blob("fence_delegation_v1", "seal");
  expect_no_blob("fence_home_v1", "homes");
  expect_no_blob("fence_life_v1", "boot");
  expect_no_blob("fence_scope_v1", "seal");
  expect_no_blob("fence_token_floor_v1", "holder");
  expect_no_blob("fence_lease_v1", "writer");
  expect_no_blob("fence_history_v1", "cause");
  expect_usual();
}

// Every table of Fence's, also those that later formats add.
TEST_F(LockAttack, X_no_table_is_laid_open_or_dropped) {
  const std::string own = "type = 'table' AND name LIKE 'fence!_%' ESCAPE '!'";
  Database observer(path, Setup::plain);
  const Rows tables = observer.rows("SELECT name FROM sqlite_schema WHERE " + own + " ORDER BY 1");
  Rows listed(std::begin(own_tables), std::end(own_tables));
  std::sort(listed.begin(), listed.end());
  EXPECT_EQ(tables, listed);
  const Rows triggers = observer.rows(
      "SELECT name FROM sqlite_schema WHERE type = 'trigger' AND tbl_name LIKE 'fence!_%' ESCAPE"
      " '!'");
  for (const Switches switches : {Switches::authorizer, Switches::authorizer_alone}) {
    Database thief(path, Setup::loaded);
    set_switches(thief, switches);
    for (const std::string& trigger : triggers) {
      EXPECT_EQ(attempt(thief, "DROP TRIGGER " + trigger).result.rc, SQLITE_AUTH) << trigger;
    }
  }
  for (const Switches switches :
       {Switches::usual, Switches::authorizer, Switches::authorizer_alone}) {
    Database thief(path, Setup::loaded);
    set_switches(thief, switches);
    for (const std::string& table : tables) {
      EXPECT_NE(attempt(thief, "DROP TABLE " + table).result.rc, SQLITE_OK) << table;
      ASSERT_OK(thief, "BEGIN");
      attempt(thief, "DROP TRIGGER " + table.substr(0, table.size() - 3) + "_delete");
      EXPECT_NE(attempt(thief, "DELETE FROM " + table).result.rc, SQLITE_OK) << table;
      ASSERT_OK(thief, "ROLLBACK");
    }
  }
  expect_usual();
}

TEST_F(LockAttack, X_what_a_stub_lets_pass_is_noticed_by_its_seal) {
  for (const std::string& sql : writes_that_seals_tell) {
    SCOPED_TRACE(sql);
    const std::string copy = directory.file("copy.db");
    std::filesystem::copy_file(path, copy, std::filesystem::copy_options::overwrite_existing);
    {
      Database thief(copy, Setup::plain);
      stub_guard(thief);
      ASSERT_OK(thief, sql);
    }
    Database db(copy, Setup::loaded);
    EXPECT_REFUSED(db, grant('a'), "ZF019", plain_error);
    EXPECT_NE(errors(db), Rows{});
  }
  expect_usual();
}

TEST_F(LockAttack, X_a_table_by_delegation_in_an_attached_copy_takes_no_assertion) {
  std::string token;
  {
    Database db(path, Setup::loaded);
    ASSERT_OK(db,
              "CREATE TABLE job(id TEXT PRIMARY KEY, v INTEGER);"
              "INSERT INTO job VALUES ('k', 0);"
              "SELECT fence_protect('job', 's', '[\"id\"]', NULL, 'delegation')");
    token = db.value("SELECT token FROM delegations WHERE key = 'k'");
  }
  const std::string copy = directory.file("copy.db");
  std::filesystem::copy_file(path, copy);
  Database db(path, Setup::loaded);
  ASSERT_OK(db, "ATTACH '" + copy + "' AS copy; BEGIN;" + assert_lock('a', token));
  EXPECT_REFUSED(db, "UPDATE copy.job SET v = 1", "ZF012", plain_error);
  ASSERT_OK(db, "ROLLBACK; BEGIN;" + assert_lock('a', token) + "; UPDATE job SET v = 1; COMMIT");
  EXPECT_EQ(db.value("SELECT v FROM copy.job"), "0");
}

TEST_F(LockAttack, X_the_calls_are_not_made_from_a_schema) {
  Database thief(path, Setup::plain);
  ASSERT_OK(thief,
            "CREATE TABLE bait(x); CREATE TRIGGER trap AFTER INSERT ON bait BEGIN"
            " SELECT delegation_release_all('x'); END");
  Database victim(path, Setup::loaded);
  const Result result = victim.exec("INSERT INTO bait VALUES (1)");
  EXPECT_NE(result.message.find("unsafe use of delegation_release_all"), std::string::npos)
      << result.message;
}

}  // namespace
}  // namespace fence::test
