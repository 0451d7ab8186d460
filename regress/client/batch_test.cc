// Batches: entries, values, trims and rows that commit together.
#include "regress/client/scene.h"

namespace fence::test {
namespace {

constexpr const char* insert = "INSERT INTO item VALUES ($1, $2)";
constexpr const char* count_up =
    "INSERT INTO item VALUES ('k', 1) ON CONFLICT (id) DO UPDATE SET n = item.n + 1";

std::string restored(const Log& log) {
  std::string state;
  log.restore([&](const std::string& snapshot) { state = "[" + snapshot + "]"; },
              [&](const Entry& entry) { state += entry.payload; });
  return state;
}

struct Batches : Scene {
  Batches() { protect("epoch"); }
  void append_by_sql() const {
    log.transact([&](Transaction& transaction) {
      transaction.query(
          "SELECT " + database.qualified("fenced_append_text") + "('n', 'k', 1, $1, 1, '+1')",
          {database.writer()});
    });
  }
  const Database database = watched();
  const Log log = Log::open(database, "n", "k", 1);
};
ON_BOTH(Batches);

TEST_P(Batches, AllOrNothingIsStored) {
  log.add("buffered");
  Batch batch("a");
  batch.put("status", "idle").execute(insert, {"k", 1}).append(std::string_view("b"));
  EXPECT_EQ(OUTCOME(log.commit(Batch(batch).execute(insert, {"k", 2}))), "database");
  EXPECT_EQ(OUTCOME(log.commit(Batch(batch).execute(insert, {"other", 2}))), "programming ZF005");
  EXPECT_EQ(OUTCOME(log.commit(Batch(batch).execute("/* early */ COMMIT"))), "programming");
  EXPECT_EQ(stored(), Texts{});
  EXPECT_EQ(log.get("status"), std::nullopt);
  EXPECT_EQ(log.commit(batch).idx(), 3);
  EXPECT_EQ(stored(), (Texts{"buffered", "a", "b"}));
  EXPECT_EQ(log.get("status"), "idle");
  EXPECT_EQ(log.commit(Batch().remove("status").execute(count_up)).idx(), 3);
  EXPECT_EQ(log.get("status"), std::nullopt);
  take_over(2);
  EXPECT_EQ(OUTCOME(log.commit(Batch("late").execute(count_up))), "refused ZF001");
  EXPECT_EQ(ask("SELECT n FROM item"), "2");
  expect_latched(log, "refused ZF001");
}

TEST_P(Batches, EntryOfAnotherAppenderIsNoReceipt) {
  append_by_sql();
  EXPECT_EQ(OUTCOME(log.append("+1")), "refused ZF013");
  EXPECT_FALSE(log.latch().value().why.detail().in_doubt);
}

TEST_P(Batches, EntryOfAnotherAppenderCommitsNoRow) {
  append_by_sql();
  EXPECT_EQ(OUTCOME(log.commit(Batch("+1").execute(count_up))), "refused ZF013");
  EXPECT_EQ(ask("SELECT count(*) FROM item"), "0");
}

TEST_P(Batches, EntryOfAnotherAppenderFailsOnlyItsLogAmongMany) {
  append_by_sql();
  const Log second = Log::open(database, "n", "second", 1);
  log.add("+1");
  second.add("+1");
  const auto receipts = Log::commit_all({log, second});
  EXPECT_TRUE(!receipts[0] && receipts[1]);
  expect_latched(log, "refused ZF013");
}

TEST_P(Batches, ValuesAndTrimsCommitTheBuffer) {
  log.add("a");
  log.put("covers", "1");
  EXPECT_EQ(stored(), Texts{"a"});
  log.add("b");
  EXPECT_TRUE(log.remove("covers"));
  EXPECT_EQ(log.drop_prefix(log.add("c")), 3);
  EXPECT_EQ(take_over(2).append("next").idx(), 4);
}

TEST_P(Batches, BatchJoinsItsLogsTransaction) {
  log.add("buffered");
  const auto add_then = [&](const Work& then) {
    log.transact([&](Transaction& transaction) {
      transaction.execute(count_up);
      log.add(transaction, Batch("a").put("status", "idle"));
      then(transaction);
    });
  };
  EXPECT_EQ(OUTCOME(add_then([](Transaction&) { throw Busy("gives up"); })), "busy");
  EXPECT_EQ(OUTCOME(add_then([&](Transaction& transaction) {
              EXPECT_THROW(log.add(transaction, Batch("half").execute("END")), ProgrammingError);
            })),
            "programming");
  EXPECT_EQ(OUTCOME(add_then([&](Transaction& transaction) {
              log.add(transaction, Batch().execute(insert, {"k", 0}));
            })),
            "database");
  EXPECT_EQ(OUTCOME(admin.transact([&](Transaction& other) { log.add(other, Batch("x")); })),
            "programming");
  log.transact(nothing);
  EXPECT_EQ(stored(), Texts{});
  add_then([&](Transaction& transaction) { log.add(transaction, Batch("b")); });
  EXPECT_EQ(stored(), (Texts{"buffered", "a", "b"}));
  EXPECT_EQ(log.last_idx(), 3);
  EXPECT_EQ(ask("SELECT n FROM item") + log.get("status").value(), "1idle");
}

TEST_P(Batches, RestoreGivesTheSnapshotAndTheLaterEntries) {
  EXPECT_EQ(restored(log), "");
  log.add("a");
  EXPECT_EQ(restored(log), "a");
  log.commit(Batch("b").snapshot("a\nb").append("c"));
  EXPECT_EQ(restored(log), "[a\nb]c");
  EXPECT_EQ(stored().size(), 3U);
  log.commit(Batch().snapshot("abc", Covered::drop));
  EXPECT_EQ(stored(), Texts{});
  const Log next = take_over(2);
  EXPECT_EQ(restored(next), "[abc]");
  next.drop_prefix(next.add("d"));
  EXPECT_EQ(OUTCOME(restored(next)), "database");
  next.remove("fence.snapshot");
  EXPECT_EQ(OUTCOME(restored(next)), "database");
  next.append("e");
  EXPECT_EQ(OUTCOME(restored(next)), "database");
  next.put("fence.snapshot", "of another form");
  EXPECT_EQ(OUTCOME(restored(next)), "database");
}

TEST_P(Batches, DeletedKeyLatches) {
  log.commit(Batch("a").put("status", "idle"));
  log.delete_key();
  expect_latched(log, "refused");
  EXPECT_EQ(ask("SELECT count(*) FROM @fenced_values"), "0");
  EXPECT_EQ(take_over(2).append("anew").idx(), 1);
}

TEST_P(Batches, OwnerCommitsThemToo) {
  const Owner owner = Owner::acquire(database, "n", "owned");
  EXPECT_EQ(owner.log().commit(Batch("a").execute(insert, {"owned", 7})).idx(), 1);
  EXPECT_EQ(owner.transact([](Transaction& all) { return all.execute("DELETE FROM item"); }), 1);
}

struct LostBatches : Scene {
  LostBatches() {
    protect("epoch");
    set("evict_after", 100);
  }
  Log open(int attempts, Duration timeout = 30s) {
    Options options;
    options.backoff.attempts = attempts;
    options.timeout = timeout;
    return Log::open(watched(options, through(proxy)), "n", "k", 1);
  }
  static Batch step(const std::string& name) {
    return Batch(name).put("status", name).execute(count_up);
  }
  Proxy proxy;
};
ON(LostBatches, Engine::postgresql);

TEST_P(LostBatches, BatchIsOneRoundTripAndOneInATransactionIsNone) {
  const Log log = open(1);
  log.commit(step("first"));
  const int before = proxy.order("trips");
  log.commit(step("a"));
  log.commit(Batch("b").execute("SET LOCAL work_mem = '5MB'").execute(count_up));
  EXPECT_EQ(proxy.order("trips"), before + 2);
  log.transact([&](Transaction& transaction) { log.add(transaction, step("c")); });
  EXPECT_EQ(proxy.order("trips"), before + 4);
  EXPECT_EQ(sent.count("fence_evict"), 1);
  EXPECT_EQ(ask("SELECT n FROM item"), "4");
}

TEST_P(LostBatches, BatchWithoutAnEntryIsTwoRoundTripsAndItsLateCopyUndoesNothing) {
  const Log log = open(1, 1s);
  log.put("status", "first");
  const int before = proxy.order("trips");
  log.commit(Batch().put("status", "second").execute(count_up));
  EXPECT_EQ(proxy.order("trips"), before + 2);
  proxy.order("hold fenced_remove");
  EXPECT_THROW(log.remove("status"), ConnectionError);
  log.put("status", "third");
  proxy.order("free");
  EXPECT_EQ(ask("SELECT n FROM item") + log.get("status").value(), "1third");
}

TEST_P(LostBatches, ProcedureCannotCommitHalfOfOne) {
  ask("CREATE PROCEDURE commits() LANGUAGE plpgsql AS 'BEGIN COMMIT; END'");
  EXPECT_NE(OUTCOME(open(1).commit(step("a").execute("CALL commits()"))), "ok");
  EXPECT_EQ(stored(), Texts{});
}

TEST_P(LostBatches, LostRequestsAndAnswersStoreItOnce) {
  const Log log = open(2);
  for (const std::string loss : {"cut-before", "cut-after"}) {
    proxy.order(loss + " INSERT");
    log.commit(step("a"));
    proxy.order(loss + " INSERT");
    log.commit(step("b").snapshot("state", Covered::drop));
  }
  EXPECT_EQ(log.last_idx(), 4);
  EXPECT_EQ(ask("SELECT n FROM item"), "4");
}

TEST_P(LostBatches, LateCopyUndoesNothing) {
  const Log log = open(1, 1s);
  proxy.order("hold INSERT");
  EXPECT_THROW(log.commit(step("old")), UnknownOutcome);
  log.commit(step("new"));
  proxy.order("free");
  EXPECT_EQ(log.get("status"), "new");
  EXPECT_EQ(ask("SELECT n FROM item"), "2");
}

TEST_P(LostBatches, CopyThatOvertakesItsResendCounts) {
  const Log log = open(1, 1s);
  proxy.order("hold INSERT");
  EXPECT_THROW(log.commit(step("a")), UnknownOutcome);
  when(Trace::sending, "fenced_append_new", [&] { proxy.order("free"); });
  EXPECT_EQ(log.commit().idx(), 1);
  EXPECT_EQ(ask("SELECT n FROM item"), "1");
}

TEST_P(LostBatches, ResendThatFailsForGoodLatches) {
  const Log log = open(2);
  proxy.order("cut-before INSERT");
  EXPECT_EQ(OUTCOME(log.commit(Batch("a").execute(insert, {"k", std::nullopt}))), "refused");
  EXPECT_TRUE(log.latch().value().why.detail().in_doubt);
}

TEST_P(LostBatches, LostCommitOfATransactionIsFoundOrLatches) {
  const Log log = open(2);
  const Work work = [&](Transaction& transaction) { log.add(transaction, step("a")); };
  proxy.order("cut-after COMMIT");
  log.transact(work);
  EXPECT_EQ(log.last_idx(), 1);
  proxy.order("cut-before COMMIT");
  EXPECT_EQ(OUTCOME(log.transact(work)), "refused");
  EXPECT_TRUE(log.latch().value().why.detail().in_doubt);
  EXPECT_EQ(ask("SELECT n FROM item"), "1");
}

// A database of 0.10.0 differs in this function, and test_install.py runs on a real one.
TEST_P(LostBatches, WithoutTheGuardABatchIsATransaction) {
  ask("DO $$ DECLARE f regprocedure; BEGIN FOR f IN SELECT oid FROM pg_proc WHERE proname ="
      " 'fenced_append_new' LOOP EXECUTE format('ALTER FUNCTION %s RENAME TO gone', f); END LOOP;"
      " END $$");
  const Log log = open(1, 1s);
  log.commit(step("a"));
  proxy.order("hold INSERT");
  EXPECT_THROW(log.commit(step("late")), ConnectionError);
  log.commit(step("b"));
  proxy.order("free");
  EXPECT_EQ(stored(), (Texts{"a", "b"}));
  EXPECT_EQ(ask("SELECT n FROM item"), "2");
}

}  // namespace
}  // namespace fence::test
