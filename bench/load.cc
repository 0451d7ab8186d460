// Load for PostgreSQL over connections that stay, so that a round may be short: prepared
// statements, binary parameters, and like pgbench a thread a core. load.py drives it, and says what
// the words mean.
//
// usage: load DSN CLIENTS FIRST_IDX. Prints the pids of the backends, then answers each line with
// one of JSON. Tabs part the words:
//   work KEYS PREFIX BATCH PAYLOAD_BYTES RECOVERY             begins another work
//   statement TEXT PARAMETER...                               adds to it
//   run TIMES SECONDS PACE                                    each client does it
//   sql TEXT                                                  each client sends this, once
#include <poll.h>
#include <sched.h>

#include <algorithm>
#include <sstream>

#include "bench/load_client.h"

namespace {

void print(Outcome& all, Seconds took) {
  const size_t done = all.latencies.size();
  std::sort(all.latencies.begin(), all.latencies.end());
  std::cout << "\"done\": " << done << ", \"seconds\": " << took.count();
  for (const size_t percent : {50, 99, 100}) {
    std::cout << ", \"p" << percent
              << "_ms\": " << (done == 0 ? 0 : 1000 * all.latencies[(done * percent - 1) / 100]);
  }
}

cpu_set_t allowed_cores() {
  cpu_set_t cores;
  sched_getaffinity(0, sizeof cores, &cores);
  return cores;
}

// Where each client can have a core, it shares that with its backend. Left alone, some pairs do and
// others do not, for many rounds, which makes more of a difference than what they run.
void share_core(size_t client, size_t clients, int backend) {
  cpu_set_t cores = allowed_cores();
  if (clients > static_cast<size_t>(CPU_COUNT(&cores))) {
    return;
  }
  for (size_t core = 0, seen = 0; core < CPU_SETSIZE; ++core) {
    if (CPU_ISSET(core, &cores) && seen++ != client) {
      CPU_CLR(core, &cores);
    }
  }
  sched_setaffinity(0, sizeof cores, &cores);
  sched_setaffinity(backend, sizeof cores, &cores);
}

// One thread's part of a round: every step-th client.
Outcome drive(std::vector<Client>& clients, size_t first, size_t step, Round& round) {
  std::vector<Client*> busy;
  std::vector<pollfd> sockets;
  for (size_t i = first; i < clients.size(); i += step) {
    clients[i].join_round();
    if (clients[i].begin(round)) {
      busy.push_back(&clients[i]);
      sockets.push_back({clients[i].socket(), POLLIN, 0});
    }
  }
  Outcome outcome;
  while (!busy.empty()) {
    const bool alone = busy.size() == 1;
    if (!alone && poll(sockets.data(), sockets.size(), -1) < 0) {
      fail("poll failed");
    }
    for (size_t i = busy.size(); i-- > 0;) {
      const bool answered = alone || (sockets[i].revents != 0 && busy[i]->has_answer());
      if (answered && !busy[i]->go_on(outcome) && !busy[i]->begin(round)) {
        busy.erase(busy.begin() + i);
        sockets.erase(sockets.begin() + i);
      }
    }
  }
  return outcome;
}

void run(std::vector<Client>& clients, int64_t times, Seconds limit, Seconds pace) {
  const cpu_set_t cores = allowed_cores();
  // Who keeps a pace sleeps, and would hold up the others of its thread.
  const size_t count =
      pace.count() > 0 ? clients.size() : std::min<size_t>(clients.size(), CPU_COUNT(&cores));
  std::vector<Outcome> outcomes(count);
  std::vector<std::thread> threads;
  const int64_t own = std::min<int64_t>(times, 8);
  // By then all threads are there.
  const auto begin =
      Clock::now() + std::chrono::microseconds(100) * count + std::chrono::milliseconds(1);
  Round round{begin, own, (times - own) * static_cast<int64_t>(clients.size()), limit, pace};
  for (size_t i = 0; i < count; ++i) {
    threads.emplace_back([&, i] {
      share_core(i, clients.size(), clients[i].pid());
      outcomes[i] = drive(clients, i, count, round);
    });
  }
  for (std::thread& thread : threads) {
    thread.join();
  }
  const Seconds took = Clock::now() - begin;
  Outcome all;
  for (const Outcome& one : outcomes) {
    all.latencies.insert(all.latencies.end(), one.latencies.begin(), one.latencies.end());
  }
  print(all, took);
}

// A text is prepared once, however often a work has it.
Statement prepare(std::vector<Client>& clients, const Words& words) {
  static std::map<std::string, std::string> names;
  const std::string& text = words.at(1);
  const auto [named, is_new] = names.emplace(text, "s" + std::to_string(names.size()));
  if (is_new) {
    for (Client& client : clients) {
      client.prepare(named->second, text);
    }
  }
  Statement statement{named->second, text.rfind("COPY", 0) == 0, {}};
  std::transform(words.begin() + 2, words.end(), std::back_inserter(statement.parameters),
                 parameter_of);
  return statement;
}

void obey(const Words& words, std::vector<Client>& clients, Work& work) {
  const auto number = [&](int i) { return std::stoi(words.at(i)); };
  if (words[0] == "work") {
    work = {number(1), words.at(2), number(3), std::string(number(4), 'x'), words.at(5), {}};
  } else if (words[0] == "statement") {
    work.statements.push_back(prepare(clients, words));
  } else if (words[0] == "run") {
    run(clients, number(1), Seconds(std::stod(words.at(2))), Seconds(std::stod(words.at(3))));
  } else if (words[0] == "sql") {
    for (Client& client : clients) {
      client.sql(words.at(1));
    }
  } else {
    fail("no such command: " + words[0]);
  }
}

Words split(const std::string& line) {
  Words words;
  std::istringstream stream(line + '\t');
  for (std::string word; std::getline(stream, word, '\t');) {
    words.push_back(word);
  }
  return words;
}

}  // namespace

int main(int count, char** arguments) {
  if (count != 4) {
    fail("usage: load DSN CLIENTS FIRST_IDX");
  }
  next_idx = std::atoll(arguments[3]);
  Work work;
  std::vector<Client> clients;
  for (int id = 0; id < std::atoi(arguments[2]); ++id) {
    std::cout << (id == 0 ? "[" : ", ") << clients.emplace_back(arguments[1], id, work).pid();
  }
  std::cout << "]" << std::endl;
  for (std::string line; std::getline(std::cin, line);) {
    std::cout << "{";
    obey(split(line), clients, work);
    std::cout << "}" << std::endl;
  }
  for (Client& client : clients) {
    client.close();
  }
}
