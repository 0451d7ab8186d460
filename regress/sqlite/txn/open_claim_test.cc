// Claims inside a transaction or a statement that writes: what conformance/txn/open_claims.sql
// cannot show, because it takes a second connection or is SQLite's own.
#include "regress/sqlite/transaction.h"

namespace fence::test {
namespace {

class OpenClaim : public TransactionTest {
 protected:
  std::vector<std::string> records() {
    Database observer(path, Setup::plain);
    return observer.rows("SELECT key, epoch, writer FROM oplog_metadata ORDER BY key");
  }
  const std::vector<std::string> untouched = {std::string("k|5|") + w2_fingerprint,
                                              std::string("mine|1|") + w1_fingerprint};
  const std::string take = claim("k", 6, w1);
  const std::string release = "SELECT fence_release('n', 'mine', 1, " + quoted(w1) + ")";
};

TEST_F(OpenClaim, is_committed_or_rolled_back_however_the_transaction_began) {
  int64_t epoch = 5;
  for (const std::string begin :
       {"BEGIN", "BEGIN IMMEDIATE", "BEGIN; SELECT count(*) FROM note", "SAVEPOINT a",
        "BEGIN; INSERT INTO note VALUES (1); SAVEPOINT a; SAVEPOINT b"}) {
    SCOPED_TRACE(begin);
    const std::vector<std::string> before = records();
    const std::string open = begin + ";" + claim("k", ++epoch, w1);
    ASSERT_OK(db, open + "; ROLLBACK");
    EXPECT_EQ(records(), before);
    ASSERT_OK(db, open + "; COMMIT");
    EXPECT_EQ(records()[0], "k|" + std::to_string(epoch) + "|" + w1_fingerprint);
  }
}

TEST_F(OpenClaim, shares_the_fate_of_a_statement_that_writes) {
  ASSERT_OK(db, "CREATE TABLE once(n UNIQUE); CREATE TEMP TABLE scratch(n)");
  for (const std::string begin : {"", "BEGIN"}) {
    for (const std::string& call : {take, release}) {
      ASSERT_OK(db, begin);
      EXPECT_EQ(db.exec("INSERT INTO once VALUES ((" + call + ")), (7), (7)").rc,
                SQLITE_CONSTRAINT_UNIQUE);
      ASSERT_OK(db, begin.empty() ? "" : "COMMIT");
      EXPECT_EQ(records(), untouched);
    }
  }
  ASSERT_OK(db, "INSERT INTO temp.scratch VALUES ((" + take + ")), ((" + release + "))");
  EXPECT_EQ(records(), std::vector<std::string>{std::string("k|6|") + w1_fingerprint});
}

// Nothing undoes a failed SELECT, so the first key must not have been written.
TEST_F(OpenClaim, of_many_keys_is_all_or_none) {
  ASSERT_OK(db, "BEGIN IMMEDIATE;" + good);
  EXPECT_REFUSED(db,
                 R"(SELECT oplog_metadata_upsert_many('n', '[{"key": "new", "epoch": 1},)"
                 R"( {"key": "k", "epoch": 4}]', )" +
                     quoted(w1) + ")",
                 "ZF001", auth);
  EXPECT_OK(db, "COMMIT");
  EXPECT_EQ(records(), untouched);
}

TEST_F(OpenClaim, takes_no_write_lock_if_it_is_a_reopen_or_refused) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL; BEGIN;" + claim("mine", 1, w1));
  EXPECT_EQ(sqlite3_txn_state(db.get(), "main"), SQLITE_TXN_READ);
  ASSERT_OK(db, "COMMIT; BEGIN");
  EXPECT_REFUSED(db, claim("k", 4, w1), "ZF001", auth);
  EXPECT_EQ(sqlite3_txn_state(db.get(), "main"), SQLITE_TXN_READ);
  EXPECT_OK(db, "COMMIT");
}

// SQLite calls the busy handler only if the transaction has not read yet.
TEST_F(OpenClaim, waits_for_the_write_lock_after_a_deferred_begin) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL");
  Database other(path, Setup::loaded);
  ASSERT_OK(other, "BEGIN; INSERT INTO note VALUES (1)");
  sqlite3_busy_handler(
      db.get(),
      [](void* holder, int) { return static_cast<Database*>(holder)->exec("COMMIT").ok() ? 1 : 0; },
      &other);
  EXPECT_OK(db, "BEGIN;" + take + "; COMMIT");
  EXPECT_TRUE(other.autocommit());
}

// This is why a claim need not check the assertion that it replaces.
TEST_F(OpenClaim, cannot_follow_an_assertion_that_another_claim_has_outdated) {
  ASSERT_OK(db, "PRAGMA journal_mode = WAL; BEGIN");
  ASSERT_OK(db, "SELECT fence_assert('n', 'mine', 1, " + quoted(w1) + ")");
  Database other(path, Setup::loaded);
  ASSERT_OK(other, claim("mine", 2, w2));
  EXPECT_EQ(db.exec(claim("mine", 3, w1)).rc, SQLITE_BUSY_SNAPSHOT);
  ASSERT_OK(db, "COMMIT");
  EXPECT_EQ(records()[1], std::string("mine|2|") + w2_fingerprint);
}

TEST_F(OpenClaim, a_release_outlasts_a_busy_commit_and_an_attempt_to_drop_its_table) {
  Database reader(path, Setup::plain);
  ASSERT_OK(db, "PRAGMA journal_mode = DELETE");
  ASSERT_OK(reader, "BEGIN; SELECT count(*) FROM note");
  ASSERT_OK(db, "BEGIN;" + release + "; SAVEPOINT a");
  EXPECT_FALSE(db.exec("DROP TABLE temp.fence_transaction").ok());
  EXPECT_EQ(db.exec("COMMIT").rc, SQLITE_BUSY);
  ASSERT_OK(reader, "COMMIT");
  ASSERT_OK(db, "ROLLBACK TO a; COMMIT");
  EXPECT_EQ(records(), std::vector<std::string>{untouched[0]});
  EXPECT_EQ(db.value("PRAGMA synchronous"), "2");
}

}  // namespace
}  // namespace fence::test
