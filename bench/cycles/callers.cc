// The callers of C++ for the part `cycles`. A session has no limit on connections to set.
#include <fence/client.h>
#include <libpq-fe.h>

#include <cstdlib>
#include <iostream>
#include <map>
#include <sstream>
#include <stdexcept>
#include <thread>

namespace {
constexpr const char* insert = "INSERT INTO trip VALUES (1)";

void fenced(const fence::Session& session, const std::string& key, bool writes) {
  fence::Owner owner = session.acquire("trips", key);
  if (writes) {
    owner.transact([](fence::Transaction& transaction) { transaction.query(insert); });
  }
  owner.release();
}

void bare(PGconn* connection, const std::string& key, bool writes) {
  const auto run = [&](const std::string& sql) {
    PQclear(PQexec(connection, sql.c_str()));
    if (*PQerrorMessage(connection) != '\0') {
      throw std::runtime_error(PQerrorMessage(connection));
    }
  };
  run("SELECT pg_advisory_lock(hashtext('" + key + "'))");
  if (writes) {
    run("BEGIN");
    run(insert);
    run("COMMIT");
  }
  run("SELECT pg_advisory_unlock(hashtext('" + key + "'))");
}

void obey(const fence::Session& session, const char* url, std::istringstream words) {
  static std::map<std::string, PGconn*> connections;
  std::string kind;
  std::string work;
  int cycles = 0;
  words >> kind >> work >> cycles;
  std::vector<std::thread> callers;
  for (std::string key; words >> key;) {
    if (kind == "bare" && connections[key] == nullptr) {
      connections[key] = PQconnectdb(url);
    }
    callers.emplace_back([=, &session, own = connections[key], writes = work == "write"] {
      for (int left = cycles; left > 0; --left) {
        kind == "bare" ? bare(own, key, writes) : fenced(session, key, writes);
      }
    });
  }
  for (std::thread& caller : callers) {
    kind == "background" ? caller.detach() : caller.join();
  }
}
}  // namespace

int main(int count, char** arguments) try {
  if (count != 3) {
    throw std::invalid_argument("usage: cycles URL 0");
  }
  fence::SessionOptions options;
  options.label = "cycler";
  const fence::Session session(fence::Database::open(arguments[1], fence::Fencing::required),
                               options);
  for (std::string line; std::getline(std::cin, line);) {
    obey(session, arguments[1], std::istringstream(line));
    std::cout << "ok\n" << std::flush;
  }
  std::_Exit(0);  // some callers still wait
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
