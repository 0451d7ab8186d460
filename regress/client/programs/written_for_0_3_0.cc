// A program written against the headers of 0.3.0. It uses what that release added, and must never
// need a change.
//
// usage: written_for_0_3_0 URL, of an empty database. Exits with 0, or prints the line that failed.
#include <fence/client.h>
#include <fence/session.h>

#include <cstdio>
#include <cstdlib>
#include <future>
#include <stdexcept>

namespace {

using namespace std::chrono_literals;
using fence::AcquireOptions;
using fence::Owner;
using fence::Session;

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

void wait_in_line(const Session& session, const Session& rival) {
  Owner owner = session.acquire("jobs", "report");
  expect(owner.epoch() == 1 && owner.remaining() > 5min && !rival.try_acquire("jobs", "report"));
  thrown_by<fence::ProgrammingError>([&] { owner.finish(); });

  const fence::Cancellation cancellation;
  expect(!cancellation.cancelled());
  AcquireOptions options;
  options.wait = 1h;
  options.cancellation = cancellation;
  options.on_wait = [&](const fence::Waiting& waiting) {
    const auto& [label, position, remaining] = waiting;
    expect(label == waiting.label && position == waiting.position && remaining > 0ms);
    expect(label == "first" && position == 1 && waiting.remaining <= 1h);
    cancellation.cancel();
  };
  const fence::Contended error =
      thrown_by<fence::Cancelled>([&] { rival.acquire("jobs", "report", options); });
  expect(error.kind() == fence::ErrorKind::contended && error.code() == fence::Code::none);
  expect(options.cancellation->cancelled());

  options = {};
  options.wait = 10ms;
  expect(thrown_by<fence::Contended>([&] { rival.acquire("jobs", "report", options); }).code() ==
         fence::Code::contended);
  expect(owner.release() && rival.try_acquire("jobs", "report", options).value().epoch() == 2);
}

void lose(const Session& session, const Session& rival) {
  const auto lost = std::make_shared<std::promise<fence::Code>>();
  AcquireOptions options;
  options.on_lost = [lost](const fence::Error& why) { lost->set_value(why.code()); };
  auto code = lost->get_future();
  const Owner owner = session.claim("jobs", "lost", 5, options);
  const Owner successor = rival.claim("jobs", "lost", 7);
  expect(owner.epoch() == 5 && successor.epoch() == 7);
  thrown_by<fence::Refused>([&] { owner.log().put("name", "late"); });
  expect(code.get() == fence::Code::stale_epoch);
  thrown_by<fence::Refused>([&] { session.claim("jobs", "lost", 6); });

  options = {};
  options.max_hold = 50ms;
  expect(session.acquire("jobs", "held", options).wait_for_loss(1min).has_value());
}

void run_once(const Session& session) {
  expect(fence::tick_of(std::chrono::system_clock::time_point(2500ms)) == 2);
  const auto fail = [](Owner& /*owner*/) { throw std::domain_error("failed"); };
  thrown_by<std::domain_error>([&] { session.once("cron", "tick", 2, fail); });
  expect(session.once("cron", "tick", 2, [](Owner& /*owner*/) {}));
  const auto finish = [](Owner& owner) {
    owner.transact([&](fence::Transaction& transaction) { owner.finish(transaction); });
  };
  expect(session.once("cron", "tick", 3, finish, AcquireOptions{}));
  expect(!session.once("cron", "tick", 3, fail) && !session.once("cron", "tick", 2, fail));
  expect(session.acquire("cron", "tick").log().get("fence.tick") == "3");

  fence::Schedule schedule;
  schedule.tick = 3;
  expect(!session.acquire_if_due("cron", "tick", schedule));
  schedule.tick.reset();
  schedule.min_interval = 20h;
  expect(session.acquire_if_due("cron", "interval", schedule).has_value());  // not finished
  session.acquire_if_due("cron", "interval", schedule, AcquireOptions{}).value().finish();
  expect(!session.acquire_if_due("cron", "interval", fence::Schedule{1, 20h}));
}

}  // namespace

int main(int argc, char** argv) try {
  expect(argc == 2);
  fence::Options options;
  options.install = true;
  const auto database = fence::Database::open(argv[1], fence::Fencing::required, options);
  std::atomic<int> lines = 0;
  fence::SessionOptions given;
  given.lease = 1h;
  given.label = "first";
  given.log = [&](const std::string& /*line*/) { ++lines; };
  given.on_error = [](const std::exception& error) { std::puts(error.what()); };
  Session session(database);
  const Session rival(std::move(session));
  session = Session(database, given);
  wait_in_line(session, rival);
  lose(session, rival);
  run_once(session);

  const Owner last = session.acquire("jobs", "last");
  session.close();
  expect(last.loss() && rival.try_acquire("jobs", "last") && lines > 0);
  thrown_by<fence::ProgrammingError>([&] { session.acquire("jobs", "closed"); });
} catch (const std::exception& error) {
  std::puts(error.what());
  return 1;
}
