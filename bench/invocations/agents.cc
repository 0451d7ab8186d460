// Agents that run invocations: two entries, a status and one row, with keys of 80 bytes.
//
//     invocations URL fence|peer AGENTS
//
// A line of input is a number of invocations for each agent, or else a statement. The answer has
// the seconds, and this process's CPU seconds, round trips and flushes.
#include <fence/client.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <atomic>
#include <iostream>
#include <mutex>
#include <semaphore>
#include <thread>

#include "bench/invocations/peer.h"

namespace {

std::atomic<int64_t> trips = 0;
std::atomic<int64_t> flushes = 0;
const std::string payload(100, 'x');

std::string key_of(int agent) {
  const std::string number = std::to_string(agent);
  return std::string(80 - number.size(), 'k') + number;
}

struct Runtime {
  virtual ~Runtime() = default;
  virtual void invoke(int agent, int64_t seq) = 0;
  virtual void run(const std::string& sql) = 0;
};

class OnFence final : public Runtime {
 public:
  OnFence(const std::string& url, int agents)
      : database_(fence::Database::open(url, fence::Fencing::required)) {
    for (int agent = 0; agent < agents; ++agent) {
      logs_.push_back(fence::Log::open(database_, "n", key_of(agent), 1));
    }
  }
  void invoke(int agent, int64_t seq) override {
    const fence::Log& log = logs_[agent];
    log.append(payload);
    log.commit(fence::Batch(payload)
                   .put("status", "idle " + std::to_string(seq))
                   .execute("INSERT INTO ledger VALUES ($1, $2, $3)", {log.key(), seq, 1}));
  }
  void run(const std::string& sql) override { database_.query(sql); }

 private:
  fence::Database database_;
  std::vector<fence::Log> logs_;
};

class OnPlainTables final : public Runtime {
 public:
  OnPlainTables(const std::string& url, int agents) : is_sqlite_(url.starts_with("sqlite:")) {
    for (int count = is_sqlite_ ? 1 : std::min(agents, 8); count > 0; --count) {
      is_sqlite_ ? give(std::make_unique<bench::SqlitePeer>(url.substr(url.find(':') + 1)))
                 : give(std::make_unique<bench::PostgresqlPeer>(url));
    }
  }
  void invoke(int agent, int64_t seq) override {
    const std::string key = key_of(agent);
    const std::string number = std::to_string(seq);
    transact(key, {{bench::insert_entry, {key, std::to_string(2 * seq), payload}}});
    transact(key, {{bench::insert_entry, {key, std::to_string(2 * seq + 1), payload}},
                   {bench::put_status, {key, "status", "idle " + number}},
                   {bench::insert_row, {key, number, "1"}}});
  }
  void run(const std::string& sql) override { idle_.back()->execute(sql); }

 private:
  void transact(const std::string& key,
                const std::vector<std::pair<bench::Step, bench::Texts>>& writes) {
    std::unique_ptr<bench::Peer> peer = take();
    peer->run(bench::begin);
    if (peer->run(bench::lock_owner, {key}) != "1") {
      throw std::runtime_error("the key has another owner");
    }
    for (const auto& [step, values] : writes) {
      peer->run(step, values);
    }
    peer->run(bench::commit);
    trips += is_sqlite_ ? 0 : 3 + static_cast<int64_t>(writes.size());
    give(std::move(peer));
  }
  std::unique_ptr<bench::Peer> take() {
    available_.acquire();
    const std::lock_guard lock(mutex_);
    std::unique_ptr<bench::Peer> peer = std::move(idle_.back());
    idle_.pop_back();
    return peer;
  }
  void give(std::unique_ptr<bench::Peer> peer) {
    const std::lock_guard lock(mutex_);
    idle_.push_back(std::move(peer));
    available_.release();
  }

  const bool is_sqlite_;
  std::counting_semaphore<> available_{0};
  std::mutex mutex_;
  std::vector<std::unique_ptr<bench::Peer>> idle_;
};

}  // namespace

// The linker puts these in front of libpq's and the C library's, so that they can count.
// NOLINTBEGIN(bugprone-reserved-identifier, readability-identifier-naming)
extern "C" int __real_PQpipelineSync(PGconn* connection);
extern "C" int __wrap_PQpipelineSync(PGconn* connection) {
  ++trips;
  return __real_PQpipelineSync(connection);
}
// NOLINTEND(bugprone-reserved-identifier, readability-identifier-naming)
extern "C" int fsync(int file) { return ++flushes, static_cast<int>(syscall(SYS_fsync, file)); }
extern "C" int fdatasync(int file) {
  return ++flushes, static_cast<int>(syscall(SYS_fdatasync, file));
}

int main(int /*argc*/, char** argv) {
  const int agents = std::stoi(argv[3]);
  const auto runtime = std::string(argv[2]) == "fence"
                           ? std::unique_ptr<Runtime>(new OnFence(argv[1], agents))
                           : std::make_unique<OnPlainTables>(argv[1], agents);
  int64_t done = 0;
  for (std::string line; std::getline(std::cin, line);) {
    trips = flushes = 0;
    const auto began = std::chrono::steady_clock::now();
    const std::clock_t cpu = std::clock();
    if (std::isdigit(line[0]) == 0) {
      runtime->run(line);
    } else {
      const int64_t first = std::exchange(done, done + std::stoi(line));
      std::vector<std::jthread> threads;
      threads.reserve(agents);
      for (int agent = 0; agent < agents; ++agent) {
        threads.emplace_back([&, agent] {
          for (int64_t seq = first; seq < done; ++seq) {
            runtime->invoke(agent, seq);
          }
        });
      }
    }
    std::cout << std::chrono::duration<double>(std::chrono::steady_clock::now() - began).count()
              << ' ' << static_cast<double>(std::clock() - cpu) / CLOCKS_PER_SEC << ' ' << trips
              << ' ' << flushes << '\n'
              << std::flush;
  }
}
