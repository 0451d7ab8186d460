// A service of which several processes run and one leads: the owner of a space of one shard. Only
// the leader's rows get into table run.
//
//     leader URL setup    once
//     leader URL NAME
#include <fence/client.h>

#include <iostream>
#include <thread>

namespace {

void set_up(const fence::Database& database) {
  const std::string call = "SELECT " + database.qualified("");
  database.query(call + "shard_space_create('leadership', 1, 2000)");
  database.query(call + "fence_namespace_set('services', 'required', false, 'leadership')");
  database.query("CREATE TABLE run(n bigint NOT NULL, term bigint NOT NULL, leader text NOT NULL)");
  database.query(call + "fence_protect('run', 'services', '[]', 'scheduler')");
}

void lead(const fence::Admission& admission, const std::string& name) {
  const fence::Log term = admission.open("services");
  term.transact([&](fence::Transaction& transaction) {
    transaction.query("INSERT INTO run VALUES ((SELECT count(*) + 1 FROM run), $1, $2)",
                      {term.epoch(), name});
  });
}

void serve(const fence::Database& database, const std::string& name) {
  fence::ExecutorOptions options;
  options.space = "leadership";
  options.address = name;
  options.on_gained = [&](const auto& shards) {
    std::cout << name << " leads, term " << shards[0].epoch << std::endl;
  };
  options.on_lost = [&](const auto& shards) {
    std::cout << name << ": term " << shards[0].epoch << " is over" << std::endl;
  };
  fence::Executor executor(database, options);
  executor.start();
  for (;; std::this_thread::sleep_for(std::chrono::milliseconds(100))) {
    try {
      lead(executor.admit("scheduler"), name);
    } catch (const fence::Refused&) {  // another one leads
    } catch (const fence::Error& error) {
      std::cout << error.what() << std::endl;
    }
  }
}

}  // namespace

int main(int argc, char** argv) try {
  if (argc != 3) {
    throw std::invalid_argument("usage: leader URL setup|NAME");
  }
  fence::Options options;
  options.install = std::string(argv[2]) == "setup";
  const auto database = fence::Database::open(argv[1], fence::Fencing::required, options);
  options.install ? set_up(database) : serve(database, argv[2]);
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
