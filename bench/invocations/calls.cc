// Times the calls of Log, Executor and Locks, each beside the plain statement that does its work.
//
//     runtime_calls URL BYTES TIMES
//
//     runtime_calls URL handover
//
// It prints a line for each call: its name, its microseconds, and those of the plain statement. The
// second form prints the seconds until a newcomer has its share, and until it has a stopped
// executor's shards.
#include <fence/client.h>

#include <algorithm>
#include <iostream>
#include <random>
#include <thread>

namespace {

using Call = std::function<void()>;

std::string noise(size_t size) {
  std::mt19937 random(std::random_device{}());
  std::string bytes(size, '\0');
  std::ranges::generate(bytes, [&] { return static_cast<char>(random()); });
  return bytes;
}

// The two take turns, so that a change in the machine's load meets both.
void compare(const char* name, int times, const Call& call, const Call& plain) {
  std::vector<double> taken[2];
  for (int turn = 0; turn < 2 * times; ++turn) {
    const auto began = std::chrono::steady_clock::now();
    (turn % 2 == 0 ? call : plain)();
    taken[turn % 2].push_back(
        std::chrono::duration<double, std::micro>(std::chrono::steady_clock::now() - began)
            .count());
  }
  std::cout << name;
  for (std::vector<double>& all : taken) {
    std::ranges::sort(all);
    std::cout << '\t' << all[all.size() / 2];
  }
  std::cout << '\n';
}

void time_handover(const fence::Database& database) {
  fence::Executor leaving(database, {.space = "calls", .address = "leaving"});
  fence::Executor newcomer(database, {.space = "calls", .address = "newcomer"});
  const auto print_time_to = [&](size_t shards, const Call& change) {
    const auto began = std::chrono::steady_clock::now();
    std::chrono::duration<double> taken{};
    for (change(); newcomer.shards().size() != shards && taken.count() < 60;) {
      std::this_thread::sleep_for(std::chrono::milliseconds(1));
      taken = std::chrono::steady_clock::now() - began;
    }
    std::cout << taken.count() << '\n';
  };
  leaving.start();
  print_time_to(8, [&] { newcomer.start(); });
  print_time_to(16, [&] { leaving.stop(); });
}

}  // namespace

int main(int /*argc*/, char** argv) {
  const auto database = fence::Database::open(argv[1], fence::Fencing::required);
  const std::string key = argv[2];
  if (key == "handover") {
    time_handover(database);
    return 0;
  }
  const std::string bytes = noise(std::stoul(key));
  const int times = std::stoi(argv[3]);
  int64_t serial = 0;
  const Call insert = [&] {
    database.query("INSERT INTO plain_entry VALUES ('calls', $1, $2, 1, $3)",
                   {key, ++serial, fence::Value::bytes(bytes)});
  };
  const auto select = [&](int count) -> Call {
    return [&, count] {
      database.read(
          "SELECT payload FROM plain_entry WHERE namespace = 'calls' AND key = $1 AND idx <= $2",
          {key, count});
    };
  };
  const fence::Work in_block = [&](fence::Transaction& open) {
    open.query("INSERT INTO plain_ledger VALUES ($1, $2, 1)", {key, ++serial});
  };
  const Call plain_block = [&] { database.transact(in_block); };
  const auto changed = [&] { return bytes + std::to_string(++serial); };

  const fence::Log log = fence::Log::open(database, "n", key, 1);
  compare(
      "append", times, [&] { log.append(bytes); }, insert);
  compare(
      "read of 10 entries", times, [&] { log.read(1, 10); }, select(10));
  compare(
      "put", times, [&] { log.put("value", changed()); }, insert);
  compare(
      "get", times, [&] { log.get("value"); }, select(1));
  compare(
      "commit with a snapshot", times,
      [&] { log.commit(fence::Batch("entry").snapshot(bytes, fence::Covered::drop)); }, insert);
  compare(
      "restore of a snapshot", times, [&] { log.restore([](auto&) {}, [](auto&) {}); }, select(1));
  compare(
      "Log::transact", times, [&] { log.transact(in_block); }, plain_block);

  fence::Executor executor(database, {.space = "calls", .address = key});
  executor.start();
  compare(
      "admit and open of a new key", times,
      [&] { executor.admit(key + "/" + std::to_string(++serial)).open("agents"); }, insert);
  compare(
      "Admission::transact", times, [&] { executor.admit(key).transact(in_block); }, plain_block);
  const fence::Locks locks(database);
  compare(
      "lock of a new key", times,
      [&] { locks.lock("locks", key + "/" + std::to_string(++serial)).unlock(); }, insert);
  compare(
      "Lock::transact", times, [&] { locks.lock("locks", key).transact(in_block); }, plain_block);
}
