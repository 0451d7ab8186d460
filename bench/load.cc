// Load for PostgreSQL over connections that stay, so that a round may be short: a thread a client,
// prepared statements, binary parameters. load.py drives it, and says what the words mean.
//
// usage: load DSN CLIENTS FIRST_IDX. Prints the pids of the backends, then answers each line with
// one of JSON. Tabs part the words:
//   work KEYS PREFIX BATCH PAYLOAD_BYTES PIPELINED RECOVERY   begins another work
//   statement TEXT PARAMETER...                               adds to it
//   run TIMES SECONDS PACE                                    each client does it
//   sql TEXT                                                  each client sends this, once
#include <libpq-fe.h>
#include <sched.h>

#include <algorithm>
#include <atomic>
#include <chrono>
#include <iostream>
#include <map>
#include <random>
#include <sstream>
#include <string>
#include <thread>
#include <vector>

namespace {

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;
using Words = std::vector<std::string>;

constexpr Oid bytea_type = 17;
constexpr Oid bigint_type = 20;

std::atomic<int64_t> next_idx{0};

[[noreturn]] void fail(const std::string& why) {
  std::cerr << "load: " << why << std::endl;
  std::_Exit(1);
}

std::string binary(uint64_t number, int bytes) {
  std::string made(bytes, '\0');
  for (int i = bytes - 1; i >= 0; --i, number >>= 8) {
    made[i] = static_cast<char>(number);
  }
  return made;
}

void add_field(std::string& to, const std::string& value) {
  to.append(binary(value.size(), 4)).append(value);
}

std::string seven_digits(int64_t number) { return std::to_string(10000000 + number).substr(1); }

enum class Kind { constant, key, number, uuid, idx, payload, idxs, payloads, answer };

struct Parameter {
  Kind kind;
  std::string bytes;
};

// =TEXT and #BIGINT are constants.
Parameter parameter_of(const std::string& word) {
  static const std::map<std::string, Kind> kinds = {
      {"key", Kind::key},           {"number", Kind::number},   {"uuid", Kind::uuid},
      {"idx", Kind::idx},           {"payload", Kind::payload}, {"idxs", Kind::idxs},
      {"payloads", Kind::payloads}, {"answer", Kind::answer},   {"token", Kind::answer}};
  if (word[0] == '=') {
    return {Kind::constant, word.substr(1)};
  }
  if (word[0] == '#') {
    return {Kind::constant, binary(std::stoll(word.substr(1)), 8)};
  }
  return {kinds.at(word), ""};
}

struct Statement {
  std::string name;
  bool is_copy;  // its parameters are the columns of each row
  std::vector<Parameter> parameters;
};

struct Work {
  int64_t keys = 0;
  std::string prefix;
  int batch = 1;
  std::string payload;
  bool pipelined = false;
  std::string recovery;
  std::vector<Statement> statements;
};

struct Outcome {
  std::vector<double> latencies;
  std::map<std::string, int> errors;
};

class Client {
 public:
  Client(const char* dsn, int id, const Work& work)
      : connection_(PQconnectdb(dsn)), id_(id), work_(work), random_(id) {
    insist(PQstatus(connection_) == CONNECTION_OK);
  }

  int pid() const { return PQbackendPID(connection_); }
  void close() { PQfinish(connection_); }
  void sql(const std::string& text) { insist(take(PQexec(connection_, text.c_str()))); }

  void prepare(const std::string& name, const std::string& text) {
    insist(take(PQprepare(connection_, name.c_str(), text.c_str(), 0, nullptr)));
  }

  // left: what all clients together have still to do. Who is ahead takes over from the others, or a
  // round would end with idle cores; but each does a few of its own, after which its plans are
  // settled.
  Outcome run(Clock::time_point begin, int64_t own, std::atomic<int64_t>& left, Seconds limit,
              Seconds pace) {
    Outcome outcome;
    recover();
    for (int64_t i = 0; (i < own || left-- > 0) && (i == 0 || Clock::now() < begin + limit); ++i) {
      std::this_thread::sleep_until(begin + i * pace);
      number_ = work_.keys == 0 ? id_ : random_() % work_.keys;
      const auto asked = Clock::now();
      if (work_.pipelined ? all_at_once() : one_by_one()) {
        outcome.latencies.push_back(Seconds(Clock::now() - asked).count());
      } else {
        insist(!work_.recovery.empty());
        ++outcome.errors[sqlstate_];
        recover();
      }
    }
    return outcome;
  }

 private:
  void insist(bool good) const {
    if (!good) {
      fail(PQerrorMessage(connection_));
    }
  }

  bool take(PGresult* result) {
    const bool good = PQresultStatus(result) != PGRES_FATAL_ERROR;
    if (const char* state = PQresultErrorField(result, PG_DIAG_SQLSTATE)) {
      sqlstate_ = state;
    }
    if (PQntuples(result) > 0 && wants_answer_) {
      answer_.assign(PQgetvalue(result, 0, 0), PQgetlength(result, 0, 0));
    }
    PQclear(result);
    return good;
  }

  void recover() {
    wants_answer_ = true;
    if (work_.recovery.empty()) {
      return;
    }
    if (PQtransactionStatus(connection_) != PQTRANS_IDLE) {
      sql("ROLLBACK");
    }
    insist(take(PQexecParams(connection_, work_.recovery.c_str(), 0, nullptr, nullptr, nullptr,
                             nullptr, 1)));
    wants_answer_ = false;
  }

  std::string array(Oid type, Kind kind) const {
    // One dimension, no NULL, counted from 1.
    std::string made =
        binary(1, 4) + binary(0, 4) + binary(type, 4) + binary(work_.batch, 4) + binary(1, 4);
    for (int i = 0; i < work_.batch; ++i) {
      add_field(made, value({kind, ""}));
    }
    return made;
  }

  std::string value(const Parameter& parameter) const {
    switch (parameter.kind) {
      case Kind::key:
        return work_.prefix + seven_digits(number_);
      case Kind::number:
        return binary(number_, 8);
      case Kind::uuid:
        return "00000000-0000-4000-8000-00000" + seven_digits(number_);
      case Kind::idx:
        return binary(next_idx++, 8);
      case Kind::payload:
        return work_.payload;
      case Kind::idxs:
        return array(bigint_type, Kind::idx);
      case Kind::payloads:
        return array(bytea_type, Kind::payload);
      case Kind::answer:
        return answer_;
      case Kind::constant:
        break;
    }
    return parameter.bytes;
  }

  void send(const Statement& statement) {
    const size_t count = statement.parameters.size();
    Words values(count);
    std::vector<const char*> starts(count);
    std::vector<int> sizes(count);
    const std::vector<int> formats(count, 1);
    for (size_t i = 0; i < count; ++i) {
      values[i] = value(statement.parameters[i]);
      starts[i] = values[i].data();
      sizes[i] = values[i].size();
    }
    insist(PQsendQueryPrepared(connection_, statement.name.c_str(), count, starts.data(),
                               sizes.data(), formats.data(), 1) == 1);
  }

  void copy(const Statement& statement) {
    std::string rows = "PGCOPY\n\377\r\n" + std::string(9, '\0');
    for (int i = 0; i < work_.batch; ++i) {
      rows += binary(statement.parameters.size(), 2);
      for (const Parameter& column : statement.parameters) {
        add_field(rows, value(column));
      }
    }
    rows += binary(-1, 2);
    insist(
        take(PQexecPrepared(connection_, statement.name.c_str(), 0, nullptr, nullptr, nullptr, 1)));
    insist(PQputCopyData(connection_, rows.data(), rows.size()) == 1 &&
           PQputCopyEnd(connection_, nullptr) == 1);
  }

  bool receive() {
    bool good = true;
    while (PGresult* result = PQgetResult(connection_)) {
      good = take(result) && good;
    }
    return good;
  }

  bool one_by_one() {
    for (const Statement& statement : work_.statements) {
      statement.is_copy ? copy(statement) : send(statement);
      if (!receive()) {
        return false;
      }
    }
    return true;
  }

  bool all_at_once() {
    insist(PQenterPipelineMode(connection_) == 1);
    for (const Statement& statement : work_.statements) {
      send(statement);
    }
    insist(PQpipelineSync(connection_) == 1);
    for (size_t i = 0; i < work_.statements.size(); ++i) {
      insist(receive());
    }
    return take(PQgetResult(connection_)) && PQexitPipelineMode(connection_) == 1;
  }

  PGconn* connection_;
  int id_;
  const Work& work_;
  std::mt19937 random_;  // the same keys in the same order for all that are compared
  int64_t number_ = 0;
  bool wants_answer_ = true;
  std::string answer_;
  std::string sqlstate_;
};

void print(Outcome& all, Seconds took) {
  const size_t done = all.latencies.size();
  std::sort(all.latencies.begin(), all.latencies.end());
  std::cout << "\"done\": " << done << ", \"seconds\": " << took.count();
  for (const size_t percent : {50, 99, 100}) {
    std::cout << ", \"p" << percent
              << "_ms\": " << (done == 0 ? 0 : 1000 * all.latencies[(done * percent - 1) / 100]);
  }
  std::cout << ", \"errors\": {";
  const char* separator = "";
  for (const auto& [state, count] : all.errors) {
    std::cout << separator << '"' << state << "\": " << count;
    separator = ", ";
  }
  std::cout << "}";
}

// Where each client can have a core, it shares that with its backend. Left alone, some pairs do and
// others do not, for many rounds, which makes more of a difference than what they run.
void share_core(size_t client, size_t clients, int backend) {
  cpu_set_t cores;
  sched_getaffinity(0, sizeof cores, &cores);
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

void run(std::vector<Client>& clients, int64_t times, Seconds limit, Seconds pace) {
  std::vector<Outcome> outcomes(clients.size());
  std::vector<std::thread> threads;
  const int64_t own = std::min<int64_t>(times, 8);
  std::atomic<int64_t> left((times - own) * clients.size());
  // By then all threads are there.
  const auto begin =
      Clock::now() + std::chrono::microseconds(100) * clients.size() + std::chrono::milliseconds(1);
  for (size_t i = 0; i < clients.size(); ++i) {
    threads.emplace_back([&, i] {
      share_core(i, clients.size(), clients[i].pid());
      outcomes[i] = clients[i].run(begin, own, left, limit, pace);
    });
  }
  for (std::thread& thread : threads) {
    thread.join();
  }
  const Seconds took = Clock::now() - begin;
  Outcome all;
  for (const Outcome& one : outcomes) {
    all.latencies.insert(all.latencies.end(), one.latencies.begin(), one.latencies.end());
    for (const auto& [state, count] : one.errors) {
      all.errors[state] += count;
    }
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
    work = {number(1),      words.at(2), number(3), std::string(number(4), 'x'),
            number(5) != 0, words.at(6), {}};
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
