// How soon shards move, and what an executor does about work that hangs.
#include <spawn.h>
#include <sys/wait.h>
#include <unistd.h>

#include "regress/client/scene.h"

namespace fence::test {
namespace {

// The leases last ten minutes, so nothing here can come from a regular renewal.
struct Handover : Scene {
  Handover() {
    ask("SELECT @shard_space_create('s', 2, 600000)");
    ask("SELECT @fence_namespace_set('n', 'required', false, 's')");
    options.on_error = [this](const std::exception& error) { events.add(error.what()); };
  }
  void await_looks(int count) const {
    const int before = sent.count("shard_revision");
    AWAIT(sent.count("shard_revision") >= before + count);
  }

  Events events;
  ExecutorOptions options = {.space = "s", .address = "here"};
};
ON_BOTH(Handover);

TEST_P(Handover, ShardsMoveBetweenRenewalsAndAnIdleExecutorWritesNothing) {
  Executor first(other(), {.space = "s", .address = "there"});
  first.start();
  const auto token_of = [&](const char* key) { return first.admit(key).stop_token(); };
  const std::stop_token tokens[] = {token_of("j-2"), token_of("job-1")};
  Executor second(watched(), options);
  second.start();
  AWAIT(second.shards().size() == 1);
  EXPECT_NE(tokens[0].stop_requested(), tokens[1].stop_requested());
  first.stop();
  AWAIT(second.shards().size() == 2);
  await_looks(1);
  const int renewals = sent.count("executor_renew");
  await_looks(2);
  EXPECT_EQ(sent.count("executor_renew"), renewals);
}

TEST_P(Handover, RefusedAdmissionLooksSooner) {
  ask("SELECT @executor_register('s', '" + admin.writer() + "', '" + admin.writer() +
      "', 'there')");
  options.rebalance = false;
  Executor executor(watched(), options);
  const Instant began = now();
  executor.start();
  AWAIT(OUTCOME(executor.admit("k")) == "refused ZF002" &&
        sent.count("shard_revision") > 2 + (now() - began) / 1s);
  EXPECT_LE(sent.count("shard_revision"), 1 + (now() - began) / 50ms);
}

TEST_P(Handover, KeysAreThoseOfTheShards) {
  Executor executor(admin, options);
  EXPECT_THROW(executor.keys("n", {}), ProgrammingError);
  executor.start();
  for (const char* key : {"job-1", "j-2"}) {
    executor.admit(key).open("n");
  }
  EXPECT_EQ(executor.keys("n", executor.shards()), (Texts{"j-2", "job-1"}));
  EXPECT_EQ(executor.keys("n", {{1, 0}}), Texts{"job-1"});
}

TEST_P(Handover, OnlyAnAdmissionThatHangsMovesItsShard) {
  protect("epoch");
  options.max_stall = 100ms;
  options.drain = 1h;
  Executor executor(watched(), options);
  executor.start();
  await_looks(2);
  EXPECT_EQ(sent.count("shard_depose"), 0) << "an idle executor has not stalled";
  const Admission hung = executor.admit("j-2");
  EXPECT_EQ(OUTCOME(hung.open("n").transact([&](Transaction& transaction) {
              increment("j-2")(transaction);
              AWAIT(ask("SELECT epoch FROM @shard_assignments WHERE shard = 0") == "1");
            })),
            "refused");
  AWAIT(executor.shards().size() == 2 && executor.shards()[0].epoch == 1);
  EXPECT_EQ(executor.shards()[1].epoch, 0);
  EXPECT_EQ(events.count("gives up shard 0, because the work for the key \"j-2\" has stalled"), 1);
  EXPECT_EQ(ask("SELECT count(*) FROM item"), "0");
}

// marks: long
TEST_P(Handover, CommandMovesTheShardOfAnAgentThatHangs) {
  Executor hanging(other(), {.space = "s", .address = "there"});
  hanging.start();
  const Admission hung[] = {hanging.admit("j-2"), hanging.admit("job-1")};
  const Log stale = hung[0].open("n");
  options.rebalance = false;
  Executor successor(admin, options);
  successor.start();
  const char* command[] = {
      std::getenv("FENCE_COMMAND"), "depose", "n", "j-2", "--url", url.c_str(), nullptr};
  pid_t process = 0;
  ASSERT_EQ(
      posix_spawn(&process, command[0], nullptr, nullptr, const_cast<char**>(command), environ), 0);
  ASSERT_EQ(waitpid(process, nullptr, 0), process);
  AWAIT(successor.shards().size() == 1);
  successor.admit("j-2").open("n").append("successor's");
  EXPECT_THROW(stale.append("late"), Refused);
  EXPECT_EQ(stored("j-2"), Texts{"successor's"});
  hung[1].open("n").append("of the other shard");
}

// marks: long
TEST_P(Handover, ProgressKeepsAShard) {
  options.max_stall = 5s;
  Executor executor(watched(), options);
  executor.start();
  const Admission calls = executor.admit("j-2");
  const Admission appends = executor.admit("job-1");
  const Log log = appends.open("n");
  for (const Instant end = now() + 7s; now() < end; let_pass(100ms)) {
    calls.progress();
    log.append("entry");
  }
  const Duration pause = Duration(7s) / log.last_idx().value();
  log.restore(nullptr, [&](const Entry&) { calls.progress(), let_pass(pause); });
  EXPECT_EQ(sent.count("shard_depose"), 0);
}

TEST_P(Handover, CallbackThatHangsEndsTheRenewals) {
  ask("SELECT @shard_space_create('s', 2, 1000)");
  options.max_stall = 100ms;
  options.on_gained = [&](const std::vector<Shard>&) {
    if (events.count("stops renewing") == 0) {
      AWAIT(events.count("stops renewing its lease, because on_gained has stalled") == 1 &&
            ask("SELECT count(*) FROM @executors WHERE remaining_ms > 0") == "0");
    }
  };
  Executor executor(admin, options);
  executor.start();
  AWAIT(executor.shards().size() == 2);
}

struct Unreported : Handover {};
ON(Unreported, Engine::postgresql);

TEST_P(Unreported, OutageAndExceptionAreLoggedOnce) {
  ask("SELECT @shard_space_create('s', 2, 1000)");
  Proxy proxy;
  const Database database = watched({}, through(proxy));
  options.on_error = nullptr;
  options.on_gained = [](const std::vector<Shard>&) { throw std::runtime_error("no\nagents"); };
  LockOptions short_lease;
  short_lease.lease = 3s;
  testing::internal::CaptureStderr();
  {
    Executor executor(database, options);
    executor.start();
    const Locks locks(database, short_lease);
    const Lock lock = locks.lock("scope", "k");
    proxy.order("refuse 57P03 starting up");
    proxy.order("cut");
    AWAIT(proxy.order("refused") > 20 && lock.remaining() == 0ms);
    proxy.order("admit");
    AWAIT(executor.shards().size() == 2);
  }
  Events lines;
  std::istringstream all(testing::internal::GetCapturedStderr());
  for (std::string line; std::getline(all, line);) {
    lines.add(line);
  }
  EXPECT_GE(lines.count("the executor here has caught an exception of on_gained: no\\"), 1);
  EXPECT_EQ(lines.count("the executor here cannot use the database"), 1);
  EXPECT_EQ(lines.count("the executor here can use the database"), 1);
  EXPECT_EQ(lines.count("the holder of record locks cannot use the database"), 1);
}

}  // namespace
}  // namespace fence::test
