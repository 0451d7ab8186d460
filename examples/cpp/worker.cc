// A worker of a durable-execution runtime. Each account is an agent with a log, and each row of
// `request` is an invocation, which pays once although workers die or pause. See worker.sql.
//
//     worker URL NAME
#include <fence/client.h>

#include <csignal>
#include <iostream>
#include <thread>

namespace {

using namespace std::chrono_literals;

fence::Cancellation stopping;

void run_agent(const fence::Database& database, const fence::Executor& executor,
               const std::string& account) try {
  const fence::Admission admission = executor.admit(account);
  const fence::Log log = admission.open("accounts");
  int64_t balance = 0;
  log.restore([&](const std::string& snapshot) { balance = std::stoll(snapshot); },
              [&](const fence::Entry& entry) {
                balance += entry.payload == "paying" ? 0 : std::stoll(entry.payload);
              });
  const auto due =
      database.read("SELECT seq, cents FROM request WHERE account = $1 ORDER BY seq", {account});
  for (const auto& [seq, cents] : due.all<int64_t, int64_t>()) {
    if (admission.stop_token().stop_requested()) return;  // The shard is moving.
    log.append("paying");
    // This stands for a call to a bank. A successor may repeat it, so it names the invocation.
    std::cout << "pay " + account + "/" + std::to_string(seq) + "\n" << std::flush;
    balance += cents;
    fence::Batch done(std::to_string(cents));
    done.execute("DELETE FROM request WHERE account = $1 AND seq = $2", {account, seq})
        .execute("INSERT INTO ledger VALUES ($1, $2, $3, $4)",
                 {account, seq, balance, log.epoch()});
    if (seq % 10 == 0) done.snapshot(std::to_string(balance), fence::Covered::drop);
    log.commit(done);
  }
} catch (const fence::Error& error) {  // The account's next run goes on from what is stored.
  std::cerr << account + ": " + error.what() + "\n";
}

void run_agents(const fence::Database& database, const fence::Executor& executor) try {
  const auto waiting = database.read("SELECT DISTINCT account FROM request");
  std::vector<std::jthread> agents;  // Their commits share transactions.
  for (const auto& [key] : waiting.all<std::string>()) {
    if (executor.owns(key)) agents.emplace_back(run_agent, database, std::cref(executor), key);
  }
} catch (const fence::Error& error) {
  std::cerr << error.what() << '\n';
}

}  // namespace

int main(int argc, char** argv) try {
  if (argc != 3) throw std::invalid_argument("usage: worker URL NAME");
  std::signal(SIGTERM, [](int /*number*/) { stopping.cancel(); });
  const auto database = fence::Database::open(argv[1], fence::Fencing::required);
  fence::Executor executor(database, {.space = "workers", .address = argv[2]});
  executor.start();
  const std::jthread server([&] {
    for (; !stopping.cancelled(); std::this_thread::sleep_for(100ms))
      run_agents(database, executor);
  });
  while (!stopping.cancelled()) std::this_thread::sleep_for(100ms);
  executor.stop();  // It waits for the agents' current invocations, and hands the shards over.
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
