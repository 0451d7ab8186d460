// Release 0.8.0 added no name, so this program relies on what it newly promised: fence_lock and a
// session share a key's epochs, a call that does not wait leaves no place in the line, and the
// advice for a missing grant can be pasted. It must never need a change.
//
// usage: written_for_0_8_0 URL, of a database that has only Fence, and on PostgreSQL as a
// superuser. Exits with 0, or prints the line that failed.
#include <fence/client.h>

#include <cstdio>
#include <cstdlib>

namespace {

void expect(bool holds, int line = __builtin_LINE()) {
  if (!holds) {
    std::fprintf(stderr, "line %d failed\n", line);
    std::exit(1);
  }
}

// Returns the statement that the error advises, or nothing if the role gets a key. The role is
// predefined, because a new one would outlast the database.
std::string advice_for_a_stranger(const std::string& url) try {
  const fence::Session session(
      fence::Database::open(url + (url.find('?') == std::string::npos ? "?" : "&") +
                                "options=-crole%3Dpg_read_all_settings",
                            fence::Fencing::required));
  expect(session.try_acquire("app", "granted").has_value());
  return "";
} catch (const fence::ProgrammingError& error) {
  const std::string message = error.what();
  const size_t start = message.find("SELECT ");
  return message.substr(start, message.find(')', start) + 1 - start);
}

}  // namespace

int main(int argc, char** argv) try {
  expect(argc == 2);
  const std::string url = argv[1];
  const bool is_sqlite = url.rfind("sqlite:", 0) == 0;
  const auto database = fence::Database::open(url, fence::Fencing::required);
  database.transact([&](fence::Transaction& transaction) {
    transaction.query(std::string(is_sqlite ? "SELECT " : "SELECT fence.") +
                      "fence_lock('app', 'busy')");
  });
  const fence::Session session(database), rival(database);
  const auto owner = session.try_acquire("app", "busy");
  expect(owner && owner->epoch() == 2 && !rival.try_acquire("app", "busy"));
  if (!is_sqlite) {
    expect(database.query("SELECT FROM fence.fence_candidates WHERE position > 0").rows.empty());
    const std::string advice = advice_for_a_stranger(url);
    expect(!advice.empty());
    database.query(advice);
    expect(advice_for_a_stranger(url).empty());
  }
} catch (const std::exception& error) {
  std::puts(error.what());
  return 1;
}
