// A service of which several processes run and one leads: the owner of one key. Only the leader's
// rows get into table run.
//
//     leader URL setup    once
//     leader URL NAME
#include <fence/client.h>

#include <iostream>

namespace {

void set_up(const fence::Database& database) {
  database.query("CREATE TABLE run(n bigint NOT NULL, term bigint NOT NULL, leader text NOT NULL)");
  database.query("SELECT " +
                 database.qualified("fence_protect('run', 'services', '[]', 'scheduler')"));
}

void lead(const fence::Database& database, const std::string& name) {
  fence::OwnerOptions options;
  options.lease = std::chrono::seconds(2);
  const auto owner = fence::Owner::acquire(database, "services", "scheduler", options);
  std::cout << name << " leads, term " << owner.epoch() << std::endl;
  while (!owner.wait_for_loss(std::chrono::milliseconds(100))) {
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

}  // namespace

int main(int argc, char** argv) try {
  if (argc != 3) {
    throw std::invalid_argument("usage: leader URL setup|NAME");
  }
  fence::Options options;
  options.install = std::string(argv[2]) == "setup";
  const auto database = fence::Database::open(argv[1], fence::Fencing::required, options);
  do {
    options.install ? set_up(database) : lead(database, argv[2]);
  } while (!options.install);
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
