// A program written against the headers of 0.6.0. That release added no name to them, so this
// relies on what it newly promised. It must never need a change.
//
// usage: written_for_0_6_0 URL, of an empty database. Exits with 0, or prints the line that failed.
#include <fence/client.h>

#include <cstdio>
#include <cstdlib>
#include <future>
#include <mutex>

namespace {

using namespace std::chrono_literals;

void expect(bool holds, int line = __builtin_LINE()) {
  if (!holds) {
    std::fprintf(stderr, "line %d failed\n", line);
    std::exit(1);
  }
}

// A call of acquire on its own thread. It is waiting when the constructor returns.
struct Waiter {
  explicit Waiter(const fence::Session& session) {
    auto told = position.get_future();
    epoch = std::async(std::launch::async, [this, &session] {
      fence::AcquireOptions options;
      options.wait = 60s;
      options.on_wait = [this](const fence::Waiting& waiting) {
        std::call_once(once, [&] { position.set_value(waiting.position); });
      };
      return session.acquire("jobs", "busy", options).epoch();
    });
    expect(told.wait_for(60s) == std::future_status::ready && told.get() == 1);
  }

  std::once_flag once;
  std::promise<int64_t> position;
  std::future<int64_t> epoch;
};

void share_one_place_in_order(const fence::Session& session, const fence::Session& rival) {
  auto owner = rival.try_acquire("jobs", "busy");
  Waiter first(session);
  Waiter second(session);
  expect(session.try_acquire("jobs", "free").has_value());
  owner.reset();
  expect(first.epoch.get() == 2 && second.epoch.get() == 3);
}

void end_a_transaction_early(const fence::Session& session) {
  const fence::Owner owner = session.acquire("jobs", "chained");
  try {
    owner.transact([](fence::Transaction& open) { open.query("ROLLBACK AND CHAIN"); });
    expect(false);
  } catch (const fence::ProgrammingError& error) {
    expect(!error.passing());
  }
}

}  // namespace

int main(int argc, char** argv) try {
  expect(argc == 2);
  fence::Options options;
  options.install = true;
  const auto database = fence::Database::open_lazily(argv[1], fence::Fencing::required, options);
  fence::SessionOptions patient;
  patient.lease = 60s;
  const fence::Session session(database, patient);
  share_one_place_in_order(session, fence::Session(database, patient));
  end_a_transaction_early(session);
} catch (const std::exception& error) {
  std::puts(error.what());
  return 1;
}
