// The callers of C++, as bench/cycle_programs.py describes them. The argument is a URL.
#include <fence/client.h>
#include <libpq-fe.h>

#include <chrono>
#include <condition_variable>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <mutex>
#include <sstream>
#include <stdexcept>
#include <thread>
#include <vector>

namespace {
using Clock = std::chrono::steady_clock;
using std::chrono::milliseconds;
constexpr const char* ns = "cycles";

void require(bool holds) {
  if (!holds) {
    throw std::runtime_error("a key was not held, or a read has a wrong result");
  }
}

// Takes advisory locks on ten connections.
class Pool {
 public:
  explicit Pool(const char* url) {
    while (idle_.size() < 10) {
      idle_.push_back(PQconnectdb(url));
    }
  }

  void cycle(const std::string& key, milliseconds work) {
    std::unique_lock lock(mutex_);
    returned_.wait(lock, [&] { return !idle_.empty(); });
    PGconn* connection = idle_.back();
    idle_.pop_back();
    lock.unlock();
    require(select(connection, "SELECT pg_advisory_lock(hashtextextended($1, 0))", key).empty());
    std::this_thread::sleep_for(work);
    require(select(connection, "SELECT pg_advisory_unlock(hashtextextended($1, 0))", key) == "t");
    lock.lock();
    idle_.push_back(connection);
    returned_.notify_one();
  }

 private:
  static std::string select(PGconn* connection, const char* sql, const std::string& key) {
    const char* value = key.c_str();
    const std::unique_ptr<PGresult, decltype(&PQclear)> result(
        PQexecParams(connection, sql, 1, nullptr, &value, nullptr, nullptr, 0), PQclear);
    if (PQresultStatus(result.get()) != PGRES_TUPLES_OK) {
      throw std::runtime_error(PQerrorMessage(connection));
    }
    return PQgetvalue(result.get(), 0, 0);
  }

  std::mutex mutex_;
  std::condition_variable returned_;
  std::vector<PGconn*> idle_;
};

struct Caller {
  std::string kind;
  std::string key;
  milliseconds work;
  std::optional<fence::Owner> owner = std::nullopt;
  int64_t steps = 0;
};

void prepare(const fence::Session& session, Caller& caller) {
  const std::string& kind = caller.kind;
  if (kind == "lock" || kind == "cycle" || kind == "once" || kind == "background") {
    return;
  }
  const fence::Log log = caller.owner.emplace(session.acquire(ns, caller.key)).log();
  if (kind == "read") {
    log.append(caller.key);
  } else if (kind == "get") {
    log.put("name", caller.key);
  }
}

void step_as_owner(const fence::Log& log, const Caller& caller) {
  if (caller.kind == "transaction") {
    log.transact([&](fence::Transaction& transaction) {
      transaction.query("INSERT INTO written VALUES ($1)", {caller.key});
    });
  } else if (caller.kind == "append") {
    log.append(caller.key);
  } else if (caller.kind == "read") {
    const std::vector<fence::Entry> entries = log.read();
    require(entries.size() == 1 && entries[0].payload == caller.key);
  } else if (caller.kind == "put") {
    log.put("name", std::to_string(caller.steps));
  } else {
    require(log.get("name") == caller.key);
  }
}

void step(const fence::Session& session, Pool& pool, Caller& caller) {
  const auto hold = [&](const fence::Owner& owner) {
    std::this_thread::sleep_for(caller.work);
    require(!owner.loss());
  };
  ++caller.steps;
  if (caller.owner) {
    step_as_owner(caller.owner->log(), caller);
  } else if (caller.kind == "lock") {
    pool.cycle(caller.key, caller.work);
  } else if (caller.kind == "once") {
    require(session.once(ns, caller.key, caller.steps, hold));
  } else {
    fence::Owner owner = session.acquire(ns, caller.key);
    hold(owner);
    require(owner.release());
  }
}

// An exception in one of these threads ends the program with its message.
void together(std::vector<Caller>& callers, const std::function<void(Caller&)>& action) {
  std::vector<std::jthread> threads;
  threads.reserve(callers.size());
  for (Caller& caller : callers) {
    threads.emplace_back(action, std::ref(caller));
  }
}

std::string run(const fence::Session& session, Pool& pool, const std::string& line) {
  std::istringstream words(line);
  std::string kind;
  int ms = 0;
  int work_ms = 0;
  words >> kind >> ms >> work_ms;
  std::vector<Caller> callers;
  for (std::string key; words >> key;) {
    callers.push_back({.kind = kind, .key = key, .work = milliseconds(work_ms)});
  }
  together(callers, [&](Caller& caller) { prepare(session, caller); });
  const Clock::time_point began = Clock::now();
  together(callers, [&](Caller& caller) {
    while (caller.steps == 0 || Clock::now() < began + milliseconds(ms)) {
      step(session, pool, caller);
    }
  });
  std::string answer = std::to_string(std::chrono::duration<double>(Clock::now() - began).count());
  together(callers, [](Caller& caller) { caller.owner.reset(); });
  for (const Caller& caller : callers) {
    answer += " " + std::to_string(caller.steps);
  }
  return answer;
}
}  // namespace

int main(int count, char** arguments) try {
  if (count != 2) {
    throw std::invalid_argument("usage: cycles URL");
  }
  fence::SessionOptions options;
  options.label = "cycler";
  const fence::Session session(fence::Database::open(arguments[1], fence::Fencing::required),
                               options, std::nullopt, 9);
  Pool pool(arguments[1]);
  for (std::string line; std::getline(std::cin, line);) {
    const bool waits = !line.starts_with("background");
    if (!waits) {
      std::thread([&, line] { run(session, pool, line); }).detach();
    }
    std::cout << (waits ? run(session, pool, line) : "ok") << '\n' << std::flush;
  }
  std::_Exit(0);  // some callers still wait
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
