// A service of which several processes run and one leads: the owner of one key. Only the leader's
// rows get into table run. It campaigns again after a loss, and releases on SIGTERM and SIGINT.
//
//     leader URL setup    once
//     leader URL NAME
#include <fence/client.h>

#include <csignal>
#include <iostream>

namespace {

const fence::Cancellation stop;

void set_up(const fence::Database& database) {
  database.query("CREATE TABLE run(n bigint NOT NULL, term bigint NOT NULL, leader text NOT NULL)");
  database.query("SELECT " +
                 database.qualified("fence_protect('run', 'services', '[]', 'scheduler')"));
}

void serve_term(const fence::Owner& owner, const std::string& name) {
  std::cout << name << " leads, term " << owner.epoch() << std::endl;
  while (!stop.cancelled() && !owner.wait_for_loss(std::chrono::milliseconds(100))) {
    try {
      owner.transact([&](fence::Transaction& transaction) {
        transaction.query("INSERT INTO run VALUES ((SELECT count(*) + 1 FROM run), $1, $2)",
                          {owner.epoch(), name});
      });
    } catch (const fence::Error& error) {  // a refusal also ends the loop
      std::cout << error.what() << std::endl;
    }
  }
  std::cout << name << ": term " << owner.epoch() << " is over" << std::endl;
}

void lead(const fence::Database& database, const std::string& name) {
  for (const int number : {SIGTERM, SIGINT}) {
    std::signal(number, [](int /*number*/) { stop.cancel(); });
  }
  fence::SessionOptions options;
  options.lease = std::chrono::seconds(2);
  options.label = name;
  const fence::Session session(database, options);
  fence::AcquireOptions until_stopped;
  until_stopped.cancellation = stop;
  for (;;) {  // each owner releases the key when its term is over
    serve_term(session.acquire("services", "scheduler", until_stopped), name);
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
  options.install ? set_up(database) : lead(database, argv[2]);
} catch (const fence::Cancelled&) {
  return 0;
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
