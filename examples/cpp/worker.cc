// Workers share jobs by shards. Each job has a log of its steps, and whoever takes it over goes on
// where that ends. A worker ends when no job is left.
//
//     worker URL setup    once: eight jobs
//     worker URL NAME
#include <fence/client.h>

#include <iostream>
#include <thread>

namespace {

using namespace std::chrono_literals;

void set_up(const fence::Database& database) {
  const std::string call = "SELECT " + database.qualified("");
  database.query(call + "shard_space_create('workers', 16, 2000)");
  database.query(call + "fence_namespace_set('jobs', 'required', false, 'workers')");
  database.query("CREATE TABLE job(id text PRIMARY KEY)");
  database.query("CREATE TABLE finished(id text NOT NULL, worker text NOT NULL)");
  database.query(call + "fence_protect('finished', 'jobs', '[\"id\"]')");
  for (int job = 1; job <= 8; ++job) {
    database.query("INSERT INTO job VALUES ($1)", {"order-" + std::to_string(job)});
  }
}

void run_job(const fence::Admission& admission, const std::string& name) {
  const std::vector<std::string> steps = {"reserve", "charge", "ship"};
  const fence::Log log = admission.open("jobs");
  // Stands for a call to another service, which knows a repeat by key and idx.
  const auto perform = [&](const fence::Receipt& receipt) {
    std::cout << log.key() << ": " << steps.at(receipt.idx() - 1) << std::endl;
    std::this_thread::sleep_for(100ms);
  };
  // Who logged the last step may have died before performing it.
  if (const fence::Receipt logged = log.commit(); logged.idx() > 0) {
    perform(logged);
  }
  for (size_t next = log.last_idx().value_or(0); next < steps.size(); ++next) {
    log.gate(steps[next], perform);
  }
  log.transact([&](fence::Transaction& transaction) {
    transaction.query(
        "INSERT INTO finished SELECT $1, $2 WHERE $1 NOT IN (SELECT id FROM finished)",
        {log.key(), name});
  });
  log.close();
}

void work(const fence::Database& database, const std::string& name) {
  fence::ExecutorOptions options;
  options.space = "workers";
  options.address = name;
  fence::Executor executor(database, options);
  executor.start();
  for (;; std::this_thread::sleep_for(100ms)) {
    try {
      const fence::Result open =
          database.read("SELECT id FROM job EXCEPT SELECT id FROM finished ORDER BY 1");
      if (open.rows.empty()) {
        return;
      }
      for (const fence::Values& job : open.rows) {
        if (executor.owns(job[0].text())) {
          run_job(executor.admit(job[0].text()), name);
        }
      }
    } catch (const fence::ProgrammingError&) {
      throw;
    } catch (const fence::Error& error) {  // the next round sees what is still this worker's
      std::cout << to_string(error.kind()) << ": " << error.what() << std::endl;
    }
  }
}

}  // namespace

int main(int argc, char** argv) try {
  if (argc != 3) {
    throw std::invalid_argument("usage: worker URL setup|NAME");
  }
  fence::Options options;
  options.install = std::string(argv[2]) == "setup";
  const auto database = fence::Database::open(argv[1], fence::Fencing::required, options);
  options.install ? set_up(database) : work(database, argv[2]);
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
