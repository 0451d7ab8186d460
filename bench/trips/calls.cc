// The calls of C++ for the part `trips`. Its argument is a URL.
#include <fence/client.h>
#include <libpq-fe.h>

#include <iostream>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>

namespace {
constexpr const char* insert = "INSERT INTO trip VALUES (1)";

void run_bare(PGconn* connection, const char* sql) {
  const std::unique_ptr<PGresult, decltype(&PQclear)> result(PQexec(connection, sql), PQclear);
  if (PQresultStatus(result.get()) != PGRES_COMMAND_OK) {
    throw std::runtime_error(PQerrorMessage(connection));
  }
}

// False if the library has no such call.
bool run_as_owner(fence::Owner& owner, const std::string& call) {
  if (call == "release") {
    owner.release();
  } else if (call == "append") {
    owner.log().append("x");
  } else if (call == "read") {
    owner.log().replay([](const fence::Entry&) {});
  } else if (call == "transaction") {
    owner.transact([](fence::Transaction& transaction) { transaction.query(insert); });
  } else {
    return false;
  }
  return true;
}
}  // namespace

int main(int count, char** arguments) try {
  if (count != 2) {
    throw std::invalid_argument("usage: trips URL");
  }
  const std::unique_ptr<PGconn, decltype(&PQfinish)> bare(PQconnectdb(arguments[1]), PQfinish);
  fence::SessionOptions options;
  options.lease = std::chrono::hours(1);
  const fence::Session session(fence::Database::open(arguments[1], fence::Fencing::required),
                               options);
  std::optional<fence::Owner> owner;
  for (std::string call; std::getline(std::cin, call);) {
    bool known = true;
    if (call == "acquire") {
      owner = session.acquire("trips", "cpp");
    } else if (call == "bare_statement") {
      run_bare(bare.get(), insert);
    } else if (call == "bare_transaction") {
      for (const char* sql : {"BEGIN", insert, "COMMIT"}) {
        run_bare(bare.get(), sql);
      }
    } else {
      known = owner && run_as_owner(*owner, call);
    }
    std::cout << (known ? "ok" : "-") << '\n' << std::flush;
  }
} catch (const std::exception& error) {
  std::cerr << error.what() << '\n';
  return 1;
}
