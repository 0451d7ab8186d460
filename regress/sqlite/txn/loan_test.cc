// fence_config('lent', 1): nothing commits after a lent transaction has ended, and a connection
// whose loan has ended in order keeps the application's commit hook.
#include "regress/sqlite/transaction.h"

namespace fence::test {
namespace {

using Notes = std::vector<std::string>;

constexpr char lend[] = "SELECT fence_config('lent', 1)";
constexpr char is_lent[] = "SELECT fence_config('lent')";

std::string note(const std::string& text) {
  return "INSERT INTO note VALUES (" + quoted(text) + ")";
}

int count_commit(void* commits) {
  ++*static_cast<int*>(commits);
  return 0;
}

void interrupt(sqlite3_context* context, int, sqlite3_value**) {
  sqlite3_interrupt(sqlite3_context_db_handle(context));
}

class Loan : public TransactionTest {
 protected:
  void SetUp() override {
    TransactionTest::SetUp();
    ASSERT_OK(db, "CREATE UNIQUE INDEX one_of_each ON note(text)");
    sqlite3_commit_hook(db.get(), count_commit, &commits);
  }

  // Does what a client does before the work, and then the work's first write.
  void begin(const std::string& text = "first") {
    ASSERT_OK(db, "BEGIN IMMEDIATE; SELECT fence_assert('n', 'mine', 1, " + quoted(w1) + ")");
    ASSERT_OK(db, "SAVEPOINT loan");
    ASSERT_EQ(db.value(lend), "1");
    ASSERT_OK(db, note(text));
  }

  void expect_refuses_commits(const Notes& committed = {}) {
    ASSERT_TRUE(db.autocommit());
    for (const std::string& write : {note("late"), "BEGIN;" + note("late") + "; COMMIT",
                                     "SAVEPOINT s;" + note("late") + "; RELEASE s", good}) {
      EXPECT_EQ(db.exec(write).rc, SQLITE_CONSTRAINT_COMMITHOOK) << write;
      db.exec("ROLLBACK");
    }
    EXPECT_EQ(db.rows("SELECT text FROM note"), committed);
    EXPECT_EQ(stored(), committed);
    EXPECT_EQ(db.value(is_lent), "1");
  }

  void expect_applications_hook() {
    EXPECT_EQ(db.value(is_lent), "0");
    const int before = commits;
    EXPECT_OK(db, note("after"));
    EXPECT_EQ(commits, before + 1);
  }

  int commits = 0;
};

TEST_F(Loan, nothing_commits_after_insert_or_rollback) {
  begin();
  EXPECT_EQ(db.exec("INSERT OR ROLLBACK INTO note VALUES ('first')").rc, SQLITE_CONSTRAINT_UNIQUE);
  expect_refuses_commits();
}

TEST_F(Loan, nothing_commits_after_a_full_disk) {
  ASSERT_OK(db, "PRAGMA max_page_count = 1");  // SQLite raises it to the file's size.
  begin();
  EXPECT_EQ(db.exec("INSERT INTO note VALUES (zeroblob(1000000))").rc, SQLITE_FULL);
  expect_refuses_commits();
}

TEST_F(Loan, nothing_commits_after_an_interrupt) {
  sqlite3_create_function(db.get(), "interrupt", 0, SQLITE_UTF8, nullptr, interrupt, nullptr,
                          nullptr);
  begin();
  EXPECT_EQ(db.exec("INSERT INTO note SELECT interrupt() FROM json_each('[1,2,3]')").rc,
            SQLITE_INTERRUPT);
  expect_refuses_commits();
}

TEST_F(Loan, nothing_commits_after_the_works_rollback) {
  begin();
  ASSERT_OK(db, "ROLLBACK");
  expect_refuses_commits();
}

TEST_F(Loan, nothing_more_commits_after_the_works_commit) {
  begin();
  ASSERT_OK(db, "COMMIT");
  expect_refuses_commits({"first"});
}

TEST_F(Loan, nothing_commits_after_a_refused_commit) {
  begin();
  EXPECT_REFUSED(db, stale, "ZF001", auth);
  EXPECT_DOOMED(db, "COMMIT", "ZF001");
  expect_refuses_commits();
}

TEST_F(Loan, it_outlasts_whatever_the_work_does_inside_its_savepoint) {
  begin();
  ASSERT_OK(db, std::string("SAVEPOINT a; SAVEPOINT b;") + lend + "; ROLLBACK TO a; RELEASE a");
  ASSERT_OK(db, "CREATE TABLE other(n); ROLLBACK TO loan");
  ASSERT_OK(db, good + "; INSERT INTO note SELECT value FROM json_each('[1,2]')");
  EXPECT_FALSE(db.exec("INSERT INTO note SELECT value FROM json_each('[3,2]')").ok());
  EXPECT_FALSE(db.exec("DROP TABLE temp.fence_transaction").ok());
  ASSERT_OK(db, "ROLLBACK");
  expect_refuses_commits();
}

TEST_F(Loan, it_needs_no_earlier_call_of_fence) {
  ASSERT_OK(db, std::string("BEGIN; SAVEPOINT outer; SAVEPOINT loan;") + lend);
  ASSERT_OK(db, "RELEASE loan; ROLLBACK");
  expect_applications_hook();
  ASSERT_OK(db, std::string("BEGIN; SAVEPOINT loan;") + lend + "; ROLLBACK");
  expect_refuses_commits({"after"});
}

TEST_F(Loan, a_connection_that_refuses_commits_is_not_lent_again) {
  begin();
  ASSERT_OK(db, "ROLLBACK; BEGIN; SAVEPOINT loan");
  EXPECT_REFUSED(db, lend, "ZF012", plain_error);
}

TEST_F(Loan, it_needs_a_savepoint_inside_a_transaction) {
  EXPECT_REFUSED(db, lend, "ZF012", plain_error);
  for (const char* opening : {"BEGIN", "BEGIN; SAVEPOINT s; RELEASE s", "SAVEPOINT s"}) {
    ASSERT_OK(db, opening);
    EXPECT_REFUSED(db, lend, "ZF012", plain_error) << opening;
    ASSERT_OK(db, "ROLLBACK");
  }
  expect_applications_hook();
}

TEST_F(Loan, only_its_savepoint_ends_it) {
  EXPECT_EQ(db.value(is_lent), "0");
  begin();
  EXPECT_REFUSED(db, "SELECT fence_config('lent', 0)", "ZF010", plain_error);
  EXPECT_REFUSED(db, "SELECT fence_config('lent', 2)", "ZF010", plain_error);
  EXPECT_EQ(db.value(is_lent), "1");
}

TEST_F(Loan, a_caught_duplicate_and_the_writes_after_it_commit) {
  begin();
  EXPECT_EQ(db.exec(note("first")).rc, SQLITE_CONSTRAINT_UNIQUE);
  ASSERT_OK(db, note("second") + "; RELEASE loan; COMMIT");
  EXPECT_EQ(stored(), (Notes{"first", "second"}));
  expect_applications_hook();
}

TEST_F(Loan, nested_savepoints_and_ddl_commit) {
  begin();
  ASSERT_OK(db, "SAVEPOINT a; CREATE TABLE undone(n);" + note("undone") + "; ROLLBACK TO a");
  ASSERT_OK(db, "SAVEPOINT b;" + note("released") + "; RELEASE b");
  ASSERT_OK(db, "CREATE TABLE other(n); ALTER TABLE other ADD m; INSERT INTO other VALUES (1, 2)");
  ASSERT_OK(db, "RELEASE loan; COMMIT");
  EXPECT_EQ(stored(), (Notes{"first", "released"}));
  EXPECT_EQ(db.value("SELECT * FROM other"), "1|2");
  expect_applications_hook();
}

TEST_F(Loan, a_doomed_transaction_can_end_it) {
  begin();
  EXPECT_REFUSED(db, stale, "ZF001", auth);
  ASSERT_OK(db, "RELEASE loan");
  EXPECT_DOOMED(db, "COMMIT", "ZF001");
  expect_applications_hook();
}

TEST_F(Loan, it_ends_with_an_enclosing_savepoint) {
  for (const char* ending : {"RELEASE outer", "ROLLBACK TO outer"}) {
    ASSERT_OK(db, std::string("BEGIN; SAVEPOINT outer; SAVEPOINT loan;") + lend);
    ASSERT_OK(db, std::string(ending) + "; ROLLBACK");
  }
  expect_applications_hook();
}

TEST_F(Loan, the_applications_hook_outlasts_many_commits_and_rollbacks) {
  ASSERT_OK(db, "PRAGMA synchronous = OFF");
  for (int i = 0; i < 100; ++i) {
    begin(std::to_string(i));
    ASSERT_OK(db, i % 2 == 0 ? "RELEASE loan; COMMIT" : "RELEASE loan; ROLLBACK");
  }
  EXPECT_EQ(commits, 50);
  EXPECT_EQ(stored().size(), 50U);
  expect_applications_hook();
}

TEST_F(Loan, a_connection_can_be_closed_during_it) {
  begin();
  EXPECT_EQ(db.close(), SQLITE_OK);
  EXPECT_EQ(stored(), nothing);
}

}  // namespace
}  // namespace fence::test
