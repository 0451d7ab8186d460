// fence_assert takes no lock: a snapshot is enough, since SQLite lets it become a writer's only
// where nobody has committed since.
#include "regress/sqlite/protected_table.h"

namespace fence::test {
namespace {

// Given a second connection to the same file, W2's.
class AssertLock : public ProtectedTable {
 protected:
  void SetUp() override {
    ProtectedTable::SetUp();
    ASSERT_OK(db, "PRAGMA journal_mode = WAL");
  }
  int txn_state() { return sqlite3_txn_state(db.get(), "main"); }
  // SQLite's own error, with this extended code.
  void expect_sqlite(const std::string& sql, int rc) {
    const Result result = db.exec(sql);
    EXPECT_EQ(result.rc, rc) << result.message;
    EXPECT_NE(result.message.substr(0, 2), "ZF");
  }

  Database other{path};
};

TEST_F(AssertLock, holds_a_snapshot_and_keeps_nobody_from_writing) {
  ASSERT_OK(db, "BEGIN;" + assert_key("mine") + ";" + assert_keys("[\"also\"]"));
  EXPECT_EQ(txn_state(), SQLITE_TXN_READ);
  EXPECT_OK(other, "BEGIN IMMEDIATE; INSERT INTO note VALUES ('other')");
  EXPECT_OK(other, "COMMIT;" + claim("lost", 3, w2));
  EXPECT_OK(other, claim("mine", 2, w2)) << "nor the claim of the very key";
  ASSERT_OK(db, "ROLLBACK");
}

// pain 54: read first, write later, in a transaction that began with BEGIN.
TEST_F(AssertLock, pain_54_write_after_somebody_elses_commit_is_SQLITE_BUSY_SNAPSHOT) {
  sqlite3_busy_timeout(db.get(), 10000);
  ASSERT_OK(db, "BEGIN;" + assert_key("mine"));
  ASSERT_OK(other, "INSERT INTO note VALUES ('other')");
  expect_sqlite(set("mine", 9), SQLITE_BUSY_SNAPSHOT);
  expect_sqlite(set("mine", 9), SQLITE_BUSY_SNAPSHOT);  // no patience heals it
  EXPECT_OK(db, assert_key("mine")) << "nothing is doomed by it";
  ASSERT_OK(db,
            "ROLLBACK; BEGIN IMMEDIATE;" + assert_key("mine") + ";" + set("mine", 1) + "; COMMIT");
  EXPECT_EQ(stored(), (std::vector<std::string>{"also|0", "lost|0", "mine|1"}));
}

// pain 54: the same of Fence's own writes, which say what heals it.
TEST_F(AssertLock, pain_54_fenced_write_says_what_to_do_and_only_517_is_worth_a_new_transaction) {
  ASSERT_OK(db, "BEGIN;" + assert_key("mine"));
  ASSERT_OK(other, "INSERT INTO note VALUES ('other')");
  const Result result = db.exec(append("mine", 1, w1, 1, "x"));
  EXPECT_EQ(result.rc, SQLITE_BUSY_SNAPSHOT);
  EXPECT_NE(result.message.find("BEGIN IMMEDIATE"), std::string::npos) << result.message;
  ASSERT_OK(db, "ROLLBACK; BEGIN IMMEDIATE;" + append("mine", 1, w1, 1, "x") + "; COMMIT");
  // Given a writer that goes on, it is plain SQLITE_BUSY: the same transaction may try again.
  ASSERT_OK(db, "BEGIN;" + assert_key("mine"));
  ASSERT_OK(other, "BEGIN IMMEDIATE");
  expect_sqlite(set("mine", 2), SQLITE_BUSY);
  ASSERT_OK(other, "ROLLBACK");
  EXPECT_OK(db, set("mine", 2) + "; COMMIT");
}

// The dangerous order: asserted, taken over, written. The snapshot never becomes a writer's.
TEST_F(AssertLock, pain_11_asserted_and_then_taken_over_writes_nothing) {
  ASSERT_OK(db, "BEGIN;" + assert_key("mine"));
  ASSERT_OK(other, claim("mine", 2, w2));
  expect_sqlite(set("mine", 9), SQLITE_BUSY_SNAPSHOT);
  EXPECT_OK(db, assert_key("mine")) << "of the old snapshot, in which it still holds";
  expect_sqlite("DELETE FROM job WHERE id = 'mine'", SQLITE_BUSY_SNAPSHOT);
  EXPECT_OK(db, "COMMIT");
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_key("mine"), "ZF001", auth);
  EXPECT_DOOMED(db, "COMMIT", "ZF001");
  EXPECT_EQ(stored(), untouched);
}

TEST_F(AssertLock, stale_owner_is_told_so_while_somebody_else_writes) {
  ASSERT_OK(other, "BEGIN IMMEDIATE; INSERT INTO note VALUES ('other')");
  ASSERT_OK(db, "BEGIN");
  EXPECT_REFUSED(db, assert_key("lost"), "ZF001", auth);
  EXPECT_NE(txn_state(), SQLITE_TXN_WRITE) << "and does not sit on the lock afterwards";
  ASSERT_OK(db, "ROLLBACK");
  EXPECT_OK(other, "COMMIT");
}

TEST_F(AssertLock, without_wal_a_reader_holds_up_the_writers_commit_and_asserts_all_the_same) {
  ASSERT_OK(db, "PRAGMA journal_mode = DELETE; BEGIN;" + assert_key("mine"));
  EXPECT_EQ(txn_state(), SQLITE_TXN_READ);
  EXPECT_EQ(other.exec("INSERT INTO note VALUES ('other')").rc, SQLITE_BUSY) << "SQLite's own rule";
  EXPECT_OK(db, set("mine", 1) + "; COMMIT");
  EXPECT_OK(other, "INSERT INTO note VALUES ('other'); BEGIN EXCLUSIVE");
  ASSERT_OK(db, "BEGIN");
  expect_sqlite(assert_key("mine"), SQLITE_BUSY);
  ASSERT_OK(other, "COMMIT");
  EXPECT_OK(db, assert_key("mine") + ";" + set("mine", 2) + "; COMMIT");
}

TEST_F(AssertLock, protect_and_unprotect_wait_for_the_writer_as_any_write) {
  ASSERT_OK(other, "BEGIN IMMEDIATE; INSERT INTO note VALUES ('other')");
  expect_sqlite(protect_by("note", "[\"text\"]"), SQLITE_BUSY);
  expect_sqlite(unprotect("job"), SQLITE_BUSY);
  EXPECT_TRUE(db.autocommit());
  ASSERT_OK(other, "COMMIT");
  EXPECT_REFUSED(db, set("mine", 9), "ZF005", auth);
  EXPECT_OK(db, unprotect("job") + ";" + protect_by("job", "[\"id\"]"));
}

TEST_F(AssertLock, in_a_file_or_connection_that_may_not_write_asserts_and_writes_nothing) {
  ASSERT_OK(db, "PRAGMA query_only = ON; BEGIN");
  expect_sqlite(assert_key("mine"), SQLITE_READONLY);
  expect_sqlite(set("mine", 9), SQLITE_READONLY);
  expect_sqlite(protect_by("note", "[\"text\"]"), SQLITE_READONLY);
  ASSERT_OK(db, "COMMIT; PRAGMA query_only = OFF");
  Database reader(path, Setup::loaded, SQLITE_OPEN_READONLY);
  ASSERT_OK(reader, "BEGIN;" + assert_key("mine"));
  EXPECT_EQ(reader.exec(set("mine", 9)).rc & 0xff, SQLITE_READONLY);
  EXPECT_REFUSED(reader, assert_key("lost"), "ZF001", auth);
  EXPECT_DOOMED(reader, "COMMIT", "ZF001");
  EXPECT_EQ(reader.exec(unprotect("job")).rc & 0xff, SQLITE_READONLY);
  EXPECT_EQ(stored(), untouched);
}

// With a shared cache and read_uncommitted a claim is seen that may yet be undone.
TEST_F(AssertLock, does_not_believe_a_claim_that_is_not_committed) {
  sqlite3_enable_shared_cache(1);
  {
    Database first(path);
    Database second(path, Setup::installed);
    ASSERT_OK(second, "PRAGMA read_uncommitted = ON");
    ASSERT_OK(first, "BEGIN IMMEDIATE; UPDATE note SET text = 'x'");
    ASSERT_OK(second, "BEGIN");
    const Result result = second.exec(assert_key("mine"));
    EXPECT_EQ(result.rc & 0xff, SQLITE_LOCKED) << result.message;
    ASSERT_OK(second, "ROLLBACK");
    ASSERT_OK(first, "ROLLBACK");
    ASSERT_OK(second, "BEGIN;" + assert_key("mine") + ";" + set("mine", 1) + "; COMMIT");
    ASSERT_OK(second, "PRAGMA read_uncommitted = OFF; BEGIN;" + assert_key("mine"));
    EXPECT_EQ(sqlite3_txn_state(second.get(), "main"), SQLITE_TXN_READ);
    ASSERT_OK(second, "COMMIT");
  }
  sqlite3_enable_shared_cache(0);
}

TEST_F(AssertLock, of_two_owners_each_writes_its_own_rows_in_turn) {
  ASSERT_OK(db, "BEGIN IMMEDIATE;" + assert_key("mine") + ";" + set("mine", 1));
  EXPECT_EQ(other.exec("BEGIN IMMEDIATE").rc, SQLITE_BUSY);
  ASSERT_OK(db, "COMMIT");
  ASSERT_OK(other, "BEGIN IMMEDIATE;" + assert_key("lost", 2, w2) + ";" + set("lost", 2));
  EXPECT_REFUSED(other, set("mine", 9), "ZF005", auth) << "asserted by another connection";
  ASSERT_OK(other, "COMMIT");
  EXPECT_EQ(stored(), (std::vector<std::string>{"also|0", "lost|2", "mine|1"}));
}

}  // namespace
}  // namespace fence::test
