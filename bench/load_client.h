// One connection of load.cc: what it sends, and how far it is with its work.
#ifndef FENCE_BENCH_LOAD_CLIENT_H
#define FENCE_BENCH_LOAD_CLIENT_H

#include <libpq-fe.h>

#include <atomic>
#include <chrono>
#include <iostream>
#include <map>
#include <random>
#include <string>
#include <thread>
#include <vector>

using Clock = std::chrono::steady_clock;
using Seconds = std::chrono::duration<double>;
using Words = std::vector<std::string>;

constexpr Oid bytea_type = 17;
constexpr Oid bigint_type = 20;

inline std::atomic<int64_t> next_idx{0};

[[noreturn]] inline void fail(const std::string& why) {
  std::cerr << "load: " << why << std::endl;
  std::_Exit(1);
}

inline std::string binary(uint64_t number, int bytes) {
  std::string made(bytes, '\0');
  for (int i = bytes - 1; i >= 0; --i, number >>= 8) {
    made[i] = static_cast<char>(number);
  }
  return made;
}

inline void add_field(std::string& to, const std::string& value) {
  to.append(binary(value.size(), 4)).append(value);
}

inline std::string seven_digits(int64_t number) {
  return std::to_string(10000000 + number).substr(1);
}

enum class Kind {
  constant,
  key,
  number,
  uuid,
  idx,
  payload,
  idxs,
  payloads,
  answer,
  acquired,
  minted
};

struct Parameter {
  Kind kind;
  std::string bytes;
};

// =TEXT and #BIGINT are constants.
inline Parameter parameter_of(const std::string& word) {
  static const std::map<std::string, Kind> kinds = {
      {"key", Kind::key},           {"number", Kind::number},   {"uuid", Kind::uuid},
      {"idx", Kind::idx},           {"payload", Kind::payload}, {"idxs", Kind::idxs},
      {"payloads", Kind::payloads}, {"answer", Kind::answer},   {"token", Kind::answer},
      {"acquired", Kind::acquired}, {"minted", Kind::minted}};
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
  std::string recovery;
  std::vector<Statement> statements;
};

struct Outcome {
  std::vector<double> latencies;
};

// left: what all clients together have still to do. Who is ahead takes over from the others, or a
// round would end with idle cores; but each does a few of its own, after which its plans are
// settled.
struct Round {
  Clock::time_point begin;
  int64_t own;
  std::atomic<int64_t> left;
  Seconds limit;
  Seconds pace;
};

class Client {
 public:
  Client(const char* dsn, int id, const Work& work)
      : connection_(PQconnectdb(dsn)), id_(id), work_(work), random_(id) {
    insist(PQstatus(connection_) == CONNECTION_OK);
  }

  int pid() const { return PQbackendPID(connection_); }
  int socket() const { return PQsocket(connection_); }
  void close() { PQfinish(connection_); }
  void sql(const std::string& text) { insist(take(PQexec(connection_, text.c_str()))); }

  void prepare(const std::string& name, const std::string& text) {
    insist(take(PQprepare(connection_, name.c_str(), text.c_str(), 0, nullptr)));
  }

  void join_round() {
    times_ = 0;
    recover();
  }

  // Begins its work once more, unless the round is over: then false.
  bool begin(Round& round) {
    if (work_.statements.empty() || (times_ >= round.own && round.left-- <= 0) ||
        (times_ > 0 && Clock::now() >= round.begin + round.limit)) {
      return false;
    }
    std::this_thread::sleep_until(round.begin + times_++ * round.pace);
    number_ = work_.keys == 0 ? id_ : random_() % work_.keys;
    asked_ = Clock::now();
    sent_ = 0;
    send_next();
    return true;
  }

  // Takes the answer, waiting for it if need be. False: the work is at its end.
  bool go_on(Outcome& outcome) {
    if (!receive()) {
      insist(!work_.recovery.empty());
      recover();
      return false;
    }
    if (sent_ == work_.statements.size()) {
      outcome.latencies.push_back(Seconds(Clock::now() - asked_).count());
      return false;
    }
    send_next();
    return true;
  }

  // Reads what has come. Whether an answer is among it.
  bool has_answer() {
    insist(PQconsumeInput(connection_) == 1);
    return PQisBusy(connection_) == 0;
  }

 private:
  void insist(bool good) const {
    if (!good) {
      fail(PQerrorMessage(connection_));
    }
  }

  bool take(PGresult* result) {
    const bool good = PQresultStatus(result) != PGRES_FATAL_ERROR;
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

  // A string member of the last result, which is jsonb.
  std::string member(const std::string& name) const {
    const std::string label = '"' + name + "\": \"";
    const size_t found = answer_.find(label);
    if (found == std::string::npos) {
      fail("no " + name + " in " + answer_);
    }
    const size_t begin = found + label.size();
    return answer_.substr(begin, answer_.find('"', begin) - begin);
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
      case Kind::acquired:
        return binary(std::stoll(member("epoch")), 8);
      case Kind::minted:
        return member("writer");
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

  void send_next() {
    const Statement& statement = work_.statements[sent_++];
    statement.is_copy ? copy(statement) : send(statement);
  }

  PGconn* connection_;
  int id_;
  const Work& work_;
  std::mt19937 random_;  // the same keys in the same order for all that are compared
  int64_t times_ = 0;    // that it has begun its work in this round
  size_t sent_ = 0;      // statements of it
  Clock::time_point asked_;
  int64_t number_ = 0;
  bool wants_answer_ = true;
  std::string answer_;
};

#endif
