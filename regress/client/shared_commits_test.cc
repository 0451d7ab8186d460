// Threads whose batches share transactions, and the calls that are prepared.
#include <ranges>

#include "regress/client/scene.h"

namespace fence::test {
namespace {

constexpr int agents = 16;

struct Groups : Scene {
  Groups() { protect("epoch"); }

  static std::string key(int agent) { return "k" + std::to_string(agent); }
  static Batch step(int agent) {
    return Batch("entry").execute("INSERT INTO item VALUES ($1, 1)", {key(agent)});
  }

  // Commits a batch for each agent, while earlier callers fill the room for sending at once. It
  // repeats that until agent 0, to which `spoil` does harm, has been in a group with another.
  void rush(const std::function<Batch(const Log&)>& spoil, const std::string& expected) {
    bool has_shared = false;
    for (int epoch = 2; !has_shared && epoch < 200 && !HasFailure(); epoch += 2) {
      std::vector<Log> logs;
      for (int agent = 0; agent < agents; ++agent) {
        logs.push_back(Log::open(database, "n", key(agent), epoch));
        logs.back().transact([&](Transaction& transaction) {
          transaction.query("DELETE FROM item WHERE id = $1", {key(agent)});
        });
      }
      const int before = sent.count("fenced_append_new");
      const Batch spoiled = spoil(logs[0]);
      const Texts outcomes = commit_behind_others(logs, spoiled);
      EXPECT_EQ(outcomes[0], expected);
      EXPECT_EQ(std::ranges::count(outcomes | std::views::drop(1), "ok"), agents - 1);
      EXPECT_EQ(ask("SELECT count(*) FROM item WHERE id <> 'k0'"), std::to_string(agents - 1));
      has_shared = sent.count("fenced_append_new") > before + agents;
    }
    EXPECT_TRUE(has_shared) << "no member has repeated its batch";
  }

  Texts commit_behind_others(const std::vector<Log>& logs, const Batch& first) {
    Barrier barrier;
    std::atomic<int> waiting = 0;
    std::vector<std::future<std::string>> earlier, threads;
    for (int other = 0; other < (on_sqlite() ? 1 : 4); ++other) {
      when(Trace::sending, "fenced_append_many", [&] { ++waiting, barrier.pass(); });
      earlier.push_back(
          meanwhile([&, other] { Log::open(database, "n", key(-other - 1), 1).append(""); }));
      AWAIT(waiting > other);
    }
    for (int agent = 0; agent < agents; ++agent) {
      threads.push_back(meanwhile([&, agent] { logs[agent].commit(agent ? step(agent) : first); }));
    }
    barrier.open = on_sqlite();
    Texts outcomes(agents);
    for (int agent = agents - 1; agent >= 0; --agent) {
      if (agent == 0) {
        before_the_first();
      }
      outcomes[agent] = threads[agent].get();
    }
    barrier.open = true;
    return outcomes;
  }

  const Database database = watched();
  Action before_the_first = [] {};
};
ON_BOTH(Groups);

TEST_P(Groups, StaleAgentHarmsNoOther) {
  rush([&](const Log& log) { return take_over(log.epoch() + 1, key(0)), step(0); },
       "refused ZF001");
}

TEST_P(Groups, BadRowHarmsNoOther) {
  rush([](const Log&) { return Batch("entry").execute("INSERT INTO item VALUES ('k0', NULL)"); },
       "database");
}

// marks: long
TEST_P(Groups, TwoHundredAgentsStoreEachInvocationOnce) {
  std::vector<std::future<std::string>> threads;
  for (int agent = 0; agent < 200; ++agent) {
    threads.push_back(meanwhile([&, agent] {
      const Log log = Log::open(database, "n", key(agent), 1);
      for (int invocation = 0; invocation < 20; ++invocation) {
        log.append("start");
        log.commit(
            Batch("done")
                .put("status", "idle")
                .execute(
                    "INSERT INTO item VALUES ($1, 1) ON CONFLICT (id) DO UPDATE SET n = item.n + 1",
                    {key(agent)}));
      }
    }));
  }
  for (auto& thread : threads) {
    ASSERT_EQ(thread.get(), "ok");
  }
  EXPECT_EQ(ask("SELECT count(*) FROM item WHERE n = 20"), "200");
  EXPECT_EQ(ask("SELECT count(*) FROM @oplog_entries"), "8000");
}

struct GroupsOnAServer : Groups {};
ON(GroupsOnAServer, Engine::postgresql);

TEST_P(GroupsOnAServer, LockedRowStopsNoOther) {
  ask("CREATE TABLE hot AS SELECT 0 AS n");
  std::optional<Barrier> locked;
  std::future<std::string> holder;
  before_the_first = [&] { locked->open = true, holder.get(); };
  const auto lock_the_row = [&](const Log&) {
    locked.emplace();
    holder = meanwhile([&] {
      other().transact(
          [&](Transaction& own) { own.query("UPDATE hot SET n = 0"), locked->pass(); });
    });
    AWAIT(locked->reached);
    return Batch("entry").execute("UPDATE hot SET n = 1");
  };
  rush(lock_the_row, "ok");
  EXPECT_EQ(database.read("SHOW lock_timeout").value().text(), "0");
}

TEST_P(GroupsOnAServer, CallsThatWaitForALockStopNoOther) {
  std::vector<std::future<std::string>> threads;
  admin.transact([&](Transaction& holder) {
    holder.query("SELECT pg_advisory_xact_lock(1)");
    for (int caller = 0; caller < 20; ++caller) {
      threads.push_back(meanwhile([&] { database.query("SELECT pg_advisory_xact_lock(1)"); }));
    }
    AWAIT(ask("SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'advisory'"
              " AND datname = current_database()",
              &database) == "20");
  });
}

TEST_P(GroupsOnAServer, SettingReachesNoOther) {
  ask("ALTER TABLE item ADD tenant text DEFAULT current_setting('app.tenant', true),"
      " ADD xact xid8 DEFAULT pg_current_xact_id()");
  int round = 0;
  for (const char* sql :
       {"SELECT set_config('app.tenant', 'x', true)", "SET LOCAL app.tenant = 'x'",
        "INSERT INTO item SELECT 'k0', length(SET_CONFIG('app.tenant', 'x', true))"}) {
    std::vector<Log> logs;
    for (int agent = 0; agent < agents; ++agent) {
      logs.push_back(Log::open(database, "n", key(agent), ++round));
      logs.back().transact([&](Transaction& transaction) {
        transaction.query("DELETE FROM item WHERE id = $1", {key(agent)});
      });
    }
    EXPECT_EQ(commit_behind_others(logs, Batch("entry").execute(sql)), Texts(agents, "ok"));
    EXPECT_EQ(ask("SELECT count(*) FROM item WHERE tenant = 'x' AND id <> 'k0'"), "0") << sql;
  }
}

TEST_P(GroupsOnAServer, LostAnswerOfManyStoresEachOnce) {
  Proxy proxy;
  const Database far = watched({}, through(proxy));
  proxy.order("delay 20");
  proxy.order("cut-after lock_timeout");
  std::vector<std::future<std::string>> threads;
  std::atomic<bool> is_cut = false;
  std::atomic<int> commits = 0;
  for (int agent = 0; agent < agents; ++agent) {
    threads.push_back(meanwhile([&, agent] {
      for (const Log log = Log::open(far, "n", key(agent), 1); !is_cut; ++commits) {
        log.commit(Batch("entry").execute(
            "INSERT INTO item VALUES ($1, 1) ON CONFLICT (id) DO UPDATE SET n = item.n + 1",
            {key(agent)}));
      }
    }));
  }
  AWAIT(proxy.order("unspent") == 0);
  is_cut = true;
  for (auto& thread : threads) {
    EXPECT_EQ(thread.get(), "ok");
  }
  EXPECT_EQ(ask("SELECT sum(n) FROM item"), std::to_string(commits));
  EXPECT_EQ(ask("SELECT count(*) FROM @oplog_entries"), std::to_string(commits));
}

struct Names : Scene {
  void work(int times) const {
    for (; times > 0; --times) {
      log.append("entry");
      log.transact(nothing);
    }
  }
  std::string prepared() const {
    return ask("SELECT count(*) FROM pg_prepared_statements", &database);
  }
  const Database database = watched();
  const Log log = Log::open(database, "n", "k", 1);
};
ON(Names, Engine::postgresql);

TEST_P(Names, OnlyFencesCallsArePreparedFromTheirThirdUse) {
  work(2);
  EXPECT_EQ(prepared(), "0");
  work(1);
  EXPECT_EQ(prepared(), "2");
  ask("CREATE TABLE reading(x real)");
  const Batch batch = Batch("entry").execute("INSERT INTO reading VALUES ($1)", {0.123456789012});
  for (int use = 0; use < 4; ++use) {
    log.commit(batch);
  }
  ask("TRUNCATE reading");
  ask("ALTER TABLE reading ALTER x TYPE float8");
  log.commit(batch);
  EXPECT_EQ(ask("SELECT x FROM reading"), "0.123456789012");
}

TEST_P(Names, LostNamesAreNotNoticed) {
  work(3);
  ask("DISCARD ALL", &database);
  log.transact(nothing);
  work(4);
  EXPECT_EQ(prepared(), "0");
  EXPECT_EQ(stored().size(), 7U);
}

TEST_P(Names, ChangedFunctionIsNotNoticed) {
  for (int use = 0; use < 3; ++use) {
    log.check();
  }
  ask("ALTER FUNCTION fence.fence_check(text, text, bigint, text) RENAME TO old_check");
  ask("CREATE FUNCTION fence.fence_check(text, text, bigint, text) RETURNS text"
      " RETURN fence.old_check($1, $2, $3, $4)::text");
  for (int use = 0; use < 5; ++use) {
    log.check();
  }
  EXPECT_EQ(prepared(), "2");
}

}  // namespace
}  // namespace fence::test
