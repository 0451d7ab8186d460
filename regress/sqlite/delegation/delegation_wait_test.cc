// Waiting for a record lock, on one connection: what a cancelled wait leaves behind, and whose turn
// it is. Between processes: test_delegation_processes.py.
#include "regress/sqlite/failing_memory.h"
#include "regress/sqlite/lock_calls.h"

namespace fence::test {
namespace {

class CancelledWait : public LockTest {
 protected:
  void SetUp() override {
    ASSERT_OK(db, "SELECT fence_config('recall_grace', 60000)");
    held_by = token(grant('a'));
  }

  // Asks for the key until somebody waits for it, and is cancelled then: its place stays as if its
  // process had been killed.
  void cancel_wait(char holder) {
    Database waiting(path, Setup::loaded);
    sqlite3_progress_handler(
        waiting.get(), 50,
        [](void* self) {
          auto* test = static_cast<CancelledWait*>(self);
          return test->cancelled_ || (test->cancelled_ = test->someone_waits()) ? 1 : 0;
        },
        this);
    cancelled_ = false;
    EXPECT_EQ(waiting.exec(grant(holder, "k", 30000, "30000")).rc, SQLITE_INTERRUPT);
    sqlite3_progress_handler(waiting.get(), 0, nullptr, nullptr);
    EXPECT_TRUE(waiting.autocommit());
    EXPECT_EQ(outcome(waiting, grant(holder, "other")).substr(0, 1), "{") << "it can go on";
  }
  bool someone_waits() { return db.value("SELECT count(*) FROM delegation_waiters") == "1"; }

  std::string held_by;
  bool cancelled_ = false;
};

TEST_F(CancelledWait, ends_at_once_and_its_place_is_lost_a_little_later) {
  cancel_wait('b');
  EXPECT_EQ(outcome(renew_lock('a', held_by)), "ZF016") << "somebody seems to wait";
  EXPECT_EQ(db.value("SELECT count(*) FROM delegation_pending(" + quoted(holder_uuid('a')) + ")"),
            "1");
  ASSERT_EQ(db.value(release_lock('a', held_by)), "1");
  const Result refusal = db.exec(grant('c'));
  EXPECT_TRUE(refused(refusal, "ZF016", plain_error, "ZF016")) << "it would be b's turn";
  EXPECT_EQ(detail(refusal, "stored_holder"), holder_seen('b'));
  clock_ahead_ms += 1000;
  EXPECT_OK(db, grant('c'));
  EXPECT_EQ(db.value("SELECT count(*) FROM delegation_waiters"), "0");
}

TEST_F(CancelledWait, place_is_forgotten_when_its_time_is_over) {
  cancel_wait('b');
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_waiter_v1"), "1");
  clock_ahead_ms += 30001;
  ASSERT_OK(db, grant('d', "x"));
  start_clock();  // for a wait that ends
  EXPECT_EQ(outcome(grant('c', "x", 1000, "100")), "ZF016");
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_waiter_v1"), "0") << "by who waited next";
}

TEST_F(CancelledWait, purge_and_a_new_membership_leave_no_place) {
  cancel_wait('b');
  ASSERT_OK(db, "SELECT fence_purge('other', 0)");
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_waiter_v1"), "1");
  ASSERT_OK(db, "SELECT fence_purge('s', 0)");
  EXPECT_EQ(db.value("SELECT count(*) FROM fence_waiter_v1"), "0");
}

TEST(DelegationMemory, that_runs_out_leaves_everything_or_nothing) {
  FailingMemory memory;
  const TemporaryDirectory directory;
  Database db(directory.file("fence.db"));
  ASSERT_OK(db, "PRAGMA journal_mode = WAL; PRAGMA synchronous = FULL;" + grant('b', "l"));
  const std::string calls[] = {
      grant('a'), "SELECT delegation_renew_all(" + quoted(holder_uuid('a')) + ", 30000)", recall(),
      "SELECT delegation_release_all(" + quoted(holder_uuid('a')) + ")"};
  for (const std::string& call : calls) {
    SCOPED_TRACE(call);
    bool failed = true;
    for (int after = 0; failed && after < 5000; ++after) {
      for (const bool forever : {false, true}) {
        memory.fail_after(after, forever);
        const Result result = db.exec(call);
        failed = memory.failed();
        memory.stop();
        ASSERT_TRUE(result.ok() || result.rc == SQLITE_NOMEM) << result.message;
        ASSERT_TRUE(db.autocommit());
        ASSERT_OK(db, "SELECT fence_config('max_waiters')");
        ASSERT_EQ(db.value("PRAGMA synchronous"), "2") << "by the next call at the latest";
      }
    }
    EXPECT_FALSE(failed);
  }
  EXPECT_EQ(errors(db), Rows{});
}

}  // namespace
}  // namespace fence::test
