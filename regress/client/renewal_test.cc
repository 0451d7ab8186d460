// The size and the order of a session's renewals.
#include "regress/client/scene.h"

namespace fence::test {
namespace {

struct Renewals : Scene {
  static Session open(const Database& database, Duration lease) {
    SessionOptions options;
    options.lease = lease;
    return Session(database, options);
  }
};
ON(Renewals, Engine::postgresql);

TEST_P(Renewals, KeysAreRenewedInBatchesAndTheOldestFirst) {
  const auto of_renewed = [&](const std::string& what) {
    return ask(
        "SELECT " + what +
        " FROM @fence_candidates JOIN @fence_leases USING (namespace, key)"
        " WHERE clock_timestamp() + remaining_ms * interval '1 ms' > since + interval '27 s'");
  };
  Events first_batch;
  Events full_batch;
  when(Trace::answered, "fence_renew_many",
       [&] { first_batch.add(of_renewed("count(*) <= 2000 AND min(key) = '0'")); });
  const Session session = open(watched(), 24s);
  std::vector<Owner> owners;
  owners.push_back(session.acquire("n", "0"));
  let_pass(2ms);  // so that it alone is the oldest
  while (owners.size() < 2001) {
    owners.push_back(session.acquire("n", std::to_string(owners.size())));
  }
  AWAIT(first_batch.count() == 1);
  EXPECT_EQ(first_batch.all(), Texts{"1"});
  AWAIT(of_renewed("count(*)") == "2001");

  // On a slow machine, only the oldest keys were due at first. After this pause, all of them are.
  when(Trace::answered, "fence_renew_many", [&] {
    let_pass(4100ms);
    when(Trace::answered, "fence_renew_many", [&] {
      full_batch.add(ask("SELECT count(*) <= 2000 FROM @fence_leases WHERE remaining_ms > 20000"));
    });
  });
  AWAIT(full_batch.count() == 1);
  EXPECT_EQ(full_batch.all(), Texts{"1"});
  session.close();
}

TEST_P(Renewals, BatchBeginsWithTheKeyNearestToItsLoss) {
  Proxy proxy;
  const std::string count_oldest_first = R"(count [{"namespace":"n","key":"oldest")";
  proxy.order(count_oldest_first);
  Events first_batch;
  when(Trace::answered, "fence_renew_many",
       [&] { first_batch.add(std::to_string(proxy.order(count_oldest_first))); });
  const Session session = open(watched({}, through(proxy)), 12s);
  const Owner oldest = session.acquire("n", "oldest");
  let_pass(2ms);  // The two leases must not end in the same millisecond.
  const Owner newer = session.acquire("n", "newer");
  AWAIT(first_batch.count() == 1);
  EXPECT_EQ(first_batch.all(), Texts{"1"});
  session.close();
}

}  // namespace
}  // namespace fence::test
