// A program written against the headers of 0.7.0. It uses the one name that they added, and the
// URL parameters that the release newly accepted. It must never need a change.
//
// usage: written_for_0_7_0 URL, of an empty database. Exits with 0, or prints the line that failed.
#include <fence/client.h>

#include <atomic>
#include <cstdio>
#include <cstdlib>

namespace {

using namespace std::chrono_literals;

void expect(bool holds, int line = __builtin_LINE()) {
  if (!holds) {
    std::fprintf(stderr, "line %d failed\n", line);
    std::exit(1);
  }
}

// The parameters are those of pgx, lib/pq, Supabase, JDBC and SQLAlchemy, in this order.
std::string as_for_other_drivers(const std::string& url) {
  if (url.rfind("sqlite:", 0) == 0) {
    return url;
  }
  return url + (url.find('?') == std::string::npos ? "?" : "&") +
         "pool_max_conns=4&binary_parameters=yes&supa=base-pooler.x&prepareThreshold=0"
         "&prepared_statement_cache_size=0";
}

}  // namespace

int main(int argc, char** argv) try {
  expect(argc == 2);
  fence::Options options;
  options.install = true;
  const auto database = fence::Database::open_lazily(as_for_other_drivers(argv[1]),
                                                     fence::Fencing::required, options);
  std::atomic<int> lines = 0;
  fence::SessionOptions counting;
  counting.lease = 60s;
  counting.log = [&lines](const std::string& line) {
    lines += line.find("billing") == std::string::npos ? 0 : 1;
  };
  const fence::Session session(database, counting);
  const auto bill = [&session] { return session.once("jobs", "billing", 7, [](fence::Owner&) {}); };
  expect(bill() && !bill() && lines == 0);
  session.log_skips();
  expect(!bill() && lines == 1);
} catch (const std::exception& error) {
  std::puts(error.what());
  return 1;
}
