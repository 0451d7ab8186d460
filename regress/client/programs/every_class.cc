// Uses each class as a program of the last release does.
//
// usage: every_class URL, of an empty database. Exits with 0, or prints the line that failed.
#include <fence/client.h>

#include <cstdio>
#include <cstdlib>
#include <future>
#include <string>

namespace {

using fence::Duration;

void expect(bool holds, int line = __builtin_LINE()) {
  if (!holds) {
    std::fprintf(stderr, "line %d failed\n", line);
    std::exit(1);
  }
}

void use_logs(const fence::Database& first, const fence::Database& second) {
  const fence::Log log = fence::Log::open(first, "orders", "o-1", 1);
  expect(log.ns() == "orders" && log.key() == "o-1" && log.epoch() == 1 && !log.last_idx());
  const int64_t idx = log.add("one");
  expect(log.commit().idx() == idx);
  expect(log.gate("two", [](const fence::Receipt& receipt) { return receipt.idx(); }) == idx + 1);
  log.put("status", "open");
  expect(log.get("status") == "open" && log.remove("status"));
  expect(log.drop_prefix(idx) == 1);
  const std::vector<fence::Entry> entries = fence::read_log(second, "orders", "o-1");
  expect(entries.size() == 1 && entries[0].payload == "two" && entries[0].epoch == 1);

  const fence::Invocation invocation(log);
  invocation.accept(log.append("accepted"));
  invocation.publish(log.append("finished"), "result");
  using Stage = fence::Invocation::Stage;
  expect(invocation.wait(Stage::finished, Duration(1000)) == Stage::finished);
  expect(invocation.result() == "result");

  const fence::Log successor = fence::Log::open(second, "orders", "o-1", 2);
  try {
    fence::retry([&] { log.append("stale"); }, fence::Backoff{2, Duration(1), Duration(2)});
    expect(false);
  } catch (const fence::Refused& refusal) {
    expect(refusal.kind() == fence::ErrorKind::refused && !refusal.transient());
    expect(refusal.code() == fence::Code::stale_epoch && refusal.detail().state == "ZF001");
    expect(refusal.detail().asserted_epoch == 1 && refusal.detail().stored_epoch == 2);
  }
  expect(log.latch().has_value() && successor.read().size() == 3);
}

void use_owners(const fence::Database& database) {
  std::promise<fence::Error> lost;
  fence::OwnerOptions options;
  options.lease = Duration(3600000);
  options.on_lost = [&](const fence::Error& why) { lost.set_value(why); };
  const fence::Owner owner = fence::Owner::acquire(database, "jobs", "alone", options);
  expect(owner.remaining() > Duration(60000) &&
         !fence::Owner::try_acquire(database, "jobs", "alone"));
  fence::Log::open(database, "jobs", "alone", 7);
  try {
    owner.transact([](fence::Transaction& /*transaction*/) {});
    expect(false);
  } catch (const fence::Refused&) {
    expect(lost.get_future().get().detail().stored_epoch == 7 && owner.loss());
  }
}

void use_sessions(const fence::Database& database) {
  fence::SessionOptions named;
  named.label = "first";
  const fence::Session session(database, named, Duration(3600000));
  const fence::Owner owner = session.acquire("jobs", "report");
  fence::AcquireOptions options;
  options.wait = Duration(60000);
  options.cancellation.emplace();
  options.on_wait = [&](const fence::Waiting& waiting) {
    expect(waiting.label == "first" && waiting.position == 1);
    options.cancellation->cancel();
  };
  try {
    fence::Session(database).acquire("jobs", "report", options);
    expect(false);
  } catch (const fence::Cancelled&) {
  }

  const auto job = [](fence::Owner& running) { running.finish(); };
  int64_t done = 0;
  expect(session.once("cron", "bill", 9, job));
  expect(!session.once("cron", "bill", fence::Schedule{8, Duration(1)}, job, {},
                       [&](int64_t tick) { done = tick; }));
  expect(done == 9);
}

void use_shards(const fence::Database& database) {
  database.query("SELECT " + database.qualified("shard_space_create") + "('fleet', 4)");
  fence::ExecutorOptions options;
  options.space = "fleet";
  options.address = "host-1:80";
  fence::Executor executor(database, options);
  executor.start();
  expect(executor.owns("t-1") && executor.shards().size() == 4);
  {
    const fence::Admission admission = executor.admit("t-1");
    expect(admission.open("tasks").epoch() == admission.shard().epoch);
  }
  const std::optional<fence::Route> route = fence::Router(database, "fleet").route("t-1");
  expect(route && route->address == "host-1:80");
  executor.stop();
}

void use_locks(const fence::Database& database) {
  database.query("CREATE TABLE counter(n bigint)");
  fence::LockOptions options;
  options.lease = Duration(60000);
  fence::Locks locks(database, options);
  fence::Lock lock = locks.lock("counters", "c-1");
  expect(!lock.token().empty() && !lock.recalled());
  lock.transact([](fence::Transaction& transaction) {
    transaction.query("INSERT INTO counter VALUES ($1)", {fence::Value(7)});
  });
  lock.unlock();
  locks.close();
  const fence::Result result = database.read("SELECT n FROM counter");
  expect(result.columns.at(0) == "n" && result.value().integer() == 7);
}

}  // namespace

int main(int count, char** arguments) try {
  expect(count == 2);
  fence::Options options;
  options.install = true;
  const auto first = fence::Database::open(arguments[1], fence::Fencing::required, options);
  use_logs(first, fence::Database::open(arguments[1], fence::Fencing::required));
  use_owners(first);
  use_sessions(first);
  use_shards(first);
  use_locks(first);
} catch (const std::exception& error) {
  std::fprintf(stderr, "%s\n", error.what());
  return 1;
}
