// A program written against the headers of 0.5.0. It uses what that release added, and must never
// need a change.
//
// usage: written_for_0_5_0 URL, of an empty database. Exits with 0, or prints the line that failed.
#include <fence/client.h>

#include <cstdio>
#include <cstdlib>
#include <future>

namespace {

using namespace std::chrono_literals;
using fence::Owner;

void expect(bool holds, int line = __builtin_LINE()) {
  if (!holds) {
    std::fprintf(stderr, "line %d failed\n", line);
    std::exit(1);
  }
}

void own_with_a_limit(const fence::Database& database) {
  const Owner owner = Owner::acquire(database, "jobs", "report", {}, std::nullopt, 1h);
  owner.progress();
  expect(owner.epoch() == 1 && !owner.loss());
  expect(!Owner::try_acquire(database, "jobs", "report", {}, 0ms, fence::Duration::max()));
  expect(Owner::try_acquire(database, "jobs", "other", {}, 0ms, std::nullopt).has_value());
  try {
    const fence::Session shorter_than_the_lease(database, {}, 29s);
    expect(false);
  } catch (const fence::ProgrammingError&) {
  }
}

void stall(const fence::Database& database) {
  std::promise<bool> refused;
  fence::SessionOptions options;
  options.lease = 1s;
  const fence::Session session(database, options, 1s);
  fence::AcquireOptions watching;
  watching.on_lost = [&](const fence::Error& error) {
    refused.set_value(error.kind() == fence::ErrorKind::refused);
  };
  const Owner owner = session.acquire("jobs", "stalling", watching);
  auto loss = refused.get_future();
  expect(loss.wait_for(60s) == std::future_status::ready && loss.get());
}

}  // namespace

int main(int argc, char** argv) try {
  expect(argc == 2);
  fence::Options options;
  options.install = true;
  const auto database = fence::Database::open_lazily(argv[1], fence::Fencing::required, options);
  own_with_a_limit(database);
  stall(database);
} catch (const std::exception& error) {
  std::puts(error.what());
  return 1;
}
