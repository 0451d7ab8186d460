// delegation_assert, and tables that are protected by delegation or any: what opens a row, for how
// long, and what a transaction may still commit. R-numbers are those of the scenarios.
#include "regress/sqlite/lock_calls.h"

namespace fence::test {
namespace {

class AssertedDelegations : public LockTest {
 protected:
  void SetUp() override {
    ASSERT_OK(db, "CREATE TABLE t(id TEXT PRIMARY KEY, v INTEGER); CREATE TABLE note(text)");
    ASSERT_OK(db, "INSERT INTO t VALUES ('k', 0), ('l', 0)");
    ASSERT_OK(db, "SELECT fence_protect('t', 's', '[\"id\"]', NULL, 'delegation')");
    held_by = token(grant('a'));
  }
  void begin() { ASSERT_OK(db, "BEGIN IMMEDIATE;" + assert_lock('a', held_by)); }
  std::string stored() { return db.value("SELECT group_concat(v) FROM t"); }

  const std::string write = "UPDATE t SET v = v + 1 WHERE id = 'k'";
  std::string held_by;
};

TEST_F(AssertedDelegations, R39_a_commit_behind_the_deadline_is_refused) {
  begin();
  ASSERT_OK(db, write + "; INSERT INTO note VALUES ('lost')");
  clock_ahead_ms += 30000;
  const Result refusal = db.exec("COMMIT");
  EXPECT_TRUE(refused(refusal, "ZF008", auth, "ZF008"));
  EXPECT_NE(refusal.message.find("has expired; hint: call delegation_grant"), std::string::npos);
  EXPECT_EQ(detail(refusal, "key"), "k");
  EXPECT_TRUE(db.autocommit());
  EXPECT_EQ(stored(), "0,0");
  EXPECT_EQ(db.value("SELECT count(*) FROM note"), "0");
  EXPECT_EQ(db.value("SELECT code || namespace || key FROM fence_refusals"), "ZF008sk");
}

TEST_F(AssertedDelegations, are_judged_at_the_commit_whatever_becomes_of_TEMP_tables) {
  const std::string drop = "DROP TABLE temp.fence_transaction";
  begin();
  ASSERT_OK(db, write);
  EXPECT_FALSE(db.exec(drop).ok());
  clock_ahead_ms += 30000;
  EXPECT_FALSE(db.exec(drop).ok());
  EXPECT_REFUSED(db, "COMMIT", "ZF008", auth);
  EXPECT_EQ(stored(), "0,0");
  held_by = token(grant('a'));
  begin();
  ASSERT_EQ(db.value(release_lock('a', held_by)), "1");
  EXPECT_FALSE(db.exec(drop).ok());
  ASSERT_OK(db, "COMMIT;" + drop);
}

TEST_F(AssertedDelegations, R34_a_commit_before_the_deadline_lands) {
  begin();
  ASSERT_OK(db, write);
  clock_ahead_ms += 25000;
  EXPECT_OK(db, "COMMIT");
  EXPECT_EQ(stored(), "1,0");
}

TEST_F(AssertedDelegations, commit_behind_the_end_of_the_grace_is_refused) {
  ASSERT_OK(db, recall());
  begin();
  ASSERT_OK(db, write);
  clock_ahead_ms += 300;
  const Result refusal = db.exec("COMMIT");
  EXPECT_TRUE(refused(refusal, "ZF008", auth, "ZF008"));
  EXPECT_NE(refusal.message.find("was recalled"), std::string::npos);
  EXPECT_EQ(stored(), "0,0");
}

TEST_F(AssertedDelegations, R71_a_release_does_not_revive_what_has_lapsed) {
  begin();
  ASSERT_OK(db, write);
  clock_ahead_ms += 30000;
  EXPECT_EQ(db.value(release_lock('a', held_by)), "0");
  EXPECT_REFUSED(db, "COMMIT", "ZF008", auth);
  EXPECT_EQ(stored(), "0,0");
}

TEST_F(AssertedDelegations, R21_a_release_in_the_transaction_lets_its_own_writes_land) {
  begin();
  ASSERT_OK(db, write);
  EXPECT_EQ(db.value(release_lock('a', held_by)), "1");
  EXPECT_EQ(db.value(release_lock('a', held_by)), "0");
  EXPECT_OK(db, write) << "under the token that was asserted before";
  Database other(path, Setup::loaded);
  EXPECT_EQ(outcome(other, "SELECT count(*) FROM delegations"), "1") << "nobody sees it yet";
  ASSERT_OK(db, "COMMIT");
  EXPECT_EQ(stored(), "2,0");
  EXPECT_EQ(held(), "");
  EXPECT_EQ(member(grant('b'), "recovery"), "0");
}

TEST_F(AssertedDelegations, M14_a_release_is_undone_with_its_transaction) {
  ASSERT_OK(db, "BEGIN");
  EXPECT_EQ(db.value(release_lock('a', held_by)), "1");
  ASSERT_OK(db, "ROLLBACK");
  EXPECT_EQ(held(), "k=a");
  ASSERT_OK(db, "BEGIN; SAVEPOINT s");
  EXPECT_EQ(db.value("SELECT delegation_release_all(" + quoted(holder_uuid('a')) + ")"), "1");
  ASSERT_OK(db, "ROLLBACK TO s;" + assert_lock('a', held_by) + ";" + write + "; COMMIT");
  EXPECT_EQ(held(), "k=a");
  EXPECT_EQ(stored(), "1,0");
  ASSERT_OK(db, "BEGIN");
  EXPECT_EQ(db.value(release_lock('a', held_by)), "1");
  EXPECT_REFUSED(db, assert_lock('a', held_by), "ZF008", auth) << "it is given back already";
  EXPECT_DOOMED(db, "COMMIT", "ZF008");
  EXPECT_EQ(held(), "k=a");
}

TEST_F(AssertedDelegations, end_with_the_savepoint_in_which_they_were_made) {
  ASSERT_OK(db, "BEGIN; SAVEPOINT one; SAVEPOINT two;" + assert_lock('a', held_by) +
                    "; RELEASE two;" + write + "; ROLLBACK TO one");
  EXPECT_REFUSED(db, write, "ZF005", auth);
  ASSERT_OK(db, assert_lock('a', held_by) + "; RELEASE one;" + write + "; COMMIT");
  EXPECT_EQ(stored(), "1,0");
  ASSERT_OK(db, "BEGIN; SAVEPOINT one;" + assert_lock('a', held_by) + "; ROLLBACK TO one");
  ASSERT_OK(db, "INSERT INTO note VALUES ('kept')");
  clock_ahead_ms += 30000;
  EXPECT_OK(db, "COMMIT") << "of what was undone no deadline counts";
}

TEST_F(AssertedDelegations, R69_writes_to_other_tables_ask_for_none) {
  clock_ahead_ms += 30000;
  EXPECT_OK(db, "BEGIN; INSERT INTO note VALUES ('kept'); COMMIT");
}

// SQLite lets no snapshot write that another commit has overtaken. So a transaction that means to
// write begins with BEGIN IMMEDIATE.
TEST_F(AssertedDelegations, R19_R20_a_deferred_transaction_that_was_overtaken_cannot_write) {
  Database other(path, Setup::loaded);
  ASSERT_OK(db, "PRAGMA journal_mode = WAL; BEGIN;" + assert_lock('a', held_by));
  EXPECT_EQ(outcome(other, release_lock('a', held_by)), "1");
  EXPECT_OK(other, grant('b'));
  EXPECT_EQ(db.exec(write).rc, SQLITE_BUSY_SNAPSHOT);
  EXPECT_OK(db, "COMMIT");
  EXPECT_EQ(stored(), "0,0");
  ASSERT_OK(db, "BEGIN IMMEDIATE");
  EXPECT_REFUSED(db, assert_lock('a', held_by), "ZF008", auth);
  ASSERT_OK(db, "ROLLBACK");
}

TEST_F(AssertedDelegations, need_no_mode_and_no_shards_of_the_namespace) {
  ASSERT_OK(db,
            "SELECT shard_space_create('fleet', 1);"
            "SELECT fence_namespace_set('s', 'required', 0, 'fleet');"
            "SELECT fence_namespace_set('s', 'unfenced', 0, NULL)");
  EXPECT_OK(db, "BEGIN;" + assert_lock('a', held_by) + ";" + write + "; COMMIT");
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_doctor WHERE object = 'table t'"), "0");
}

}  // namespace
}  // namespace fence::test
