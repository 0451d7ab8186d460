// Release 0.8.0 added no name, so this program relies on what it newly promised: fence_lock and a
// session share a key's epochs, and a call that does not wait leaves no place in the line. It must
// never need a change.
//
// usage: written_for_0_8_0 URL, of a database that has only Fence. Exits with 0, or prints the line
// that failed.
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
  }
} catch (const std::exception& error) {
  std::puts(error.what());
  return 1;
}
