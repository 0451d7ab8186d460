// The command `fence`: docs/reference/cli.md.
#include <clocale>
#include <cstdio>
#include <set>

#include "client/cli/report.h"
#include "client/src/edition.h"
#include "client/src/grant.h"

namespace fence::cli {

namespace {

Exit exit_of(ErrorKind kind) {
  switch (kind) {
    case ErrorKind::programming:
      return Exit::usage;
    case ErrorKind::refused:
      return Exit::refused;
    case ErrorKind::connection:
      return Exit::connection;
    case ErrorKind::contended:
    case ErrorKind::busy:
    case ErrorKind::serialization:
      return Exit::busy;
    case ErrorKind::unknown:
      return Exit::unknown;
    case ErrorKind::database:
      break;
  }
  return Exit::failed;
}

// For what the engines say without one. The numbers are SQLite's result codes.
std::string hint_for(const std::string& state) {
  constexpr const char* unwritable =
      "make the file and its directory writable; in WAL mode, SQLite needs this even to read";
  static const std::map<std::string, std::string> hints = {
      {"3F000", how_to_install},
      {"42501", "run install, verify, doctor, sweep and adopt as an administrator"},
      {"42883",
       "if Fence is out of date, run ALTER EXTENSION fence UPDATE, or `fence install` on the SQL "
       "edition"},
      {"5", "run `fence holders` to find the process that holds the write lock"},
      {"8", unwritable},
      {"1544", unwritable},
      {"26", "check that --url or FENCE_URL points to a SQLite database"}};
  return hints.count(state) == 0 ? "" : "; hint: " + hints.at(state);
}

// The error's message, with the grant that the command needs, or else with a hint for its state.
std::string advised(const Error& error, const Arguments& arguments) {
  const std::string& state = error.detail().state;
  // At the login, the missing privilege is none of Fence's.
  const bool has_advice = state == "42501" && (problem_of(error) != error.what() ||
                                               error.kind() == ErrorKind::connection);
  const std::string name = arguments.command() == nullptr ? "" : arguments.command()->name;
  const std::set<std::string> administer = {"verify", "doctor", "sweep", "adopt", "install"};
  const std::set<std::string> write = {"run", "claim", "drain", "evict", "depose", "sweep", "demo"};
  Value role;
  const auto ask = [&] { role = arguments.open_to_read().read(find_role).value(); };
  if ((lacks_grant(error) || (state == "42501" && !has_advice && administer.count(name) == 0)) &&
      run_reported(ask, nullptr)) {
    const Value ns = arguments.operands().empty() ? Value() : arguments.operands()[0];
    const std::string read = "as an administrator, run SELECT fence.fence_grant_reader(";
    return problem_of(error) + "; hint: " +
           (write.count(name) > 0 ? how_to_grant(role, ns) : read + literal(role) + ")");
  }
  return error.what() + (has_advice ? "" : hint_for(state));
}

Exit complain(const Error& error, const Arguments& arguments) {
  const Detail& detail = error.detail();
  const auto known = [](const std::string& text) { return text.empty() ? Value() : text; };
  const std::string message = printable(advised(error, arguments));
  const std::string json = json_line({"error", "state", "message", "stored_epoch", "stored_writer"},
                                     {to_string(error.kind()), known(detail.state), message,
                                      detail.stored_epoch, known(detail.stored_writer)});
  std::fprintf(stderr, "%s\n", (arguments.has("json") ? json : "fence: " + message).c_str());
  return exit_of(error.kind());
}

Exit run(int count, char** words) {
  Arguments arguments;
  try {
    arguments.parse(count, words);
    if (arguments.has("version") || arguments.has("help")) {
      print(arguments.has("help") ? help(arguments.command()) : "fence " FENCE_VERSION "\n");
      return Exit::done;
    }
    if (arguments.command() == nullptr) {
      std::fputs(help(nullptr).c_str(), stderr);
      return Exit::usage;
    }
    return arguments.command()->run(arguments);
  } catch (const Error& error) {
    return complain(error, arguments);
  } catch (const std::exception& error) {
    return complain(DatabaseError(error.what()), arguments);
  }
}

}  // namespace

}  // namespace fence::cli

int main(int count, char** words) {
  std::setlocale(LC_CTYPE, "C.UTF-8");  // that of Fence's names
  return static_cast<int>(fence::cli::run(count, words));
}
