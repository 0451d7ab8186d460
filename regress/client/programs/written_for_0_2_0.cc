// A program written against the headers of 0.2.0. It uses what that release added, and must never
// need a change.
//
// usage: written_for_0_2_0 URL, of an empty database. Exits with 0, or prints the line that failed.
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

void take_turns(const fence::Database& database) {
  Owner owner = Owner::acquire(database, "jobs", "report");
  expect(owner.epoch() == 1 && owner.writer() != database.writer() && owner.remaining() > 1s);
  expect(!owner.loss() && !owner.wait_for_loss(1ms));
  expect(!Owner::try_acquire(database, "jobs", "report"));
  try {
    Owner::acquire(database, "jobs", "report", {}, 10ms);
    expect(false);
  } catch (const fence::Contended& error) {
    expect(error.code() == fence::Code::contended && error.detail().key == "report");
    expect(error.detail().stored_epoch == 1 && !error.detail().stored_writer.empty());
  }
  const fence::Log other = fence::Log::open(database, "jobs", "other", 1);
  owner.log().add("one");
  other.add("two");
  expect(fence::Log::commit_all({owner.log(), other})[0]->idx() == 1);
  owner.transact([](fence::Transaction& transaction) { transaction.query("SELECT 1"); });
  expect(owner.release() && !owner.release());

  owner = Owner::acquire(database, "jobs", "report");
  std::string replayed;
  owner.log().replay([&](const fence::Entry& entry) { replayed += entry.payload; });
  fence::replay_log(database, "jobs", "other",
                    [&](const fence::Entry& entry) { replayed += entry.payload; });
  expect(owner.epoch() == 2 && replayed == "onetwo");
}

void lose(const fence::Database& database) {
  std::promise<fence::Error> lost;
  const fence::OwnerOptions options = {4s, [&](const fence::Error& why) { lost.set_value(why); },
                                       [](const std::exception& /*error*/) {}};
  const Owner owner = Owner::acquire(database, "jobs", "lost", options, 1s);
  fence::Log::open(database, "jobs", "lost", 7);
  const fence::Error why = lost.get_future().get();
  expect(why.code() == fence::Code::stale_epoch && why.detail().stored_epoch == 7);
  expect(owner.loss() && owner.log().latch() && owner.remaining() == 0ms);
}

}  // namespace

int main(int argc, char** argv) {
  expect(argc == 2);
  fence::Options options;
  options.install = true;
  const auto database = fence::Database::open(argv[1], fence::Fencing::required, options);
  take_turns(database);
  lose(database);
}
