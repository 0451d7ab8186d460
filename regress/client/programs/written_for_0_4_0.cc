// A program written against the headers of 0.4.0. It uses what that release added, and must never
// need a change.
//
// usage: written_for_0_4_0 URL, of an empty database. Exits with 0, or prints the line that failed.
#include <fence/client.h>

#include <cstdio>
#include <cstdlib>
#include <stdexcept>
#include <vector>

namespace {

using namespace std::chrono_literals;
using fence::Owner;
using fence::Schedule;

void expect(bool holds, int line = __builtin_LINE()) {
  if (!holds) {
    std::fprintf(stderr, "line %d failed\n", line);
    std::exit(1);
  }
}

template <typename Thrown, typename Call>
Thrown thrown_by(const Call& call, int line = __builtin_LINE()) {
  try {
    call();
  } catch (const Thrown& error) {
    return error;
  }
  expect(false, line);
  std::abort();
}

void fail_late() {
  const auto absent =
      fence::Database::open_lazily("postgresql:///?host=/nonexistent", fence::Fencing::required);
  expect(thrown_by<fence::ConnectionError>([&] { absent.read("SELECT 1"); }).passing());
  const fence::UnknownOutcome unknown("no answer");
  expect(unknown.passing() && !unknown.transient() && !fence::Refused("lost").passing());
}

void run_once(const fence::Session& session) {
  const auto succeed = [](Owner& /*owner*/) {};
  const auto fail = [](Owner& /*owner*/) { throw std::domain_error("failed"); };
  expect(session.once("cron", "interval", Schedule{std::nullopt, 22h}, succeed));
  expect(!session.once("cron", "interval", Schedule{1, 22h}, fail, fence::AcquireOptions{}));
  thrown_by<fence::ProgrammingError>([&] { session.once("cron", "neither", Schedule{}, fail); });

  std::vector<int64_t> stored;
  const fence::OnOvertaken note = [&](int64_t tick) { stored.push_back(tick); };
  expect(session.once("cron", "tick", Schedule{9, std::nullopt}, succeed, {}, note));
  expect(!session.once("cron", "tick", Schedule{8, std::nullopt}, fail, {}, note));
  expect(!session.acquire_if_due("cron", "tick", Schedule{7, std::nullopt}, {}, note));
  expect(session.acquire_if_due("cron", "tick", Schedule{10, std::nullopt}, {}, note).has_value());
  expect(stored == std::vector<int64_t>{9, 9});
}

}  // namespace

int main(int argc, char** argv) try {
  expect(argc == 2);
  fail_late();
  fence::Options options;
  options.install = true;
  const auto database = fence::Database::open_lazily(argv[1], fence::Fencing::required, options);
  const fence::Session session(database);
  fence::AcquireOptions waiting;
  waiting.wait = fence::AcquireOptions::forever;
  expect(session.acquire("jobs", "report", waiting).epoch() == 1);
  run_once(session);
} catch (const std::exception& error) {
  std::puts(error.what());
  return 1;
}
