// Any sequence of calls and failures, from a fixed seed: what must hold of delegations after each.
#include <random>

#include "regress/core/delegation_home.h"

namespace fence::test {
namespace {

constexpr int holders = 3;
constexpr int steps = 5000;
constexpr int longest_lease_ms = 1500;

class Holders {
 public:
  explicit Holders(unsigned seed)
      : random_(seed), home_(seed % 2 == 0 ? Effects::database : Effects::external, seed % 4 < 2) {}

  void run() {
    for (int step = 0; step < steps && !testing::Test::HasFatalFailure(); ++step) {
      SCOPED_TRACE("step " + std::to_string(step));
      SCOPED_TRACE(act());
      check_writes();
    }
    if (!testing::Test::HasFatalFailure()) {
      check_coverage();
      settle_down();
    }
  }

 private:
  int pick(int most) { return std::uniform_int_distribution<int>(0, most - 1)(random_); }

  const char* act() {
    switch (pick(16)) {
      case 0:
      case 1:
      case 2:
        home_.now_ms += pick(400);
        return "time passes";
      case 3:
        home_.sweep();
        return "sweep";
      case 4:
        return happen();
      case 5:
        fail([&] { home_.recall(pick(key_count)); });
        return "recall";
      case 6:
      case 7:
      case 8:
        fail([&] { home_.wake(pick(key_count)); });
        return "who waits looks again";
      default:
        return send();
    }
  }

  // A message arrives at once, or late, or twice, or never.
  const char* send() {
    if (pick(2) == 0) {
      late_.push_back(make_message());
    }
    if (late_.size() > 20) {
      late_.pop_front();
    }
    if (late_.empty() || pick(2) == 0) {
      return deliver(make_message());
    }
    return deliver(late_[static_cast<size_t>(pick(static_cast<int>(late_.size())))]);
  }

  struct Message {
    int call = 0;
    Request request;
  };

  Message make_message() {
    Message message;
    message.call = pick(4);
    Request& request = message.request;
    request.key = pick(key_count);
    request.holder = pick(holders);
    request.id = ++last_request_;
    request.lease_ms = least_delegation_ms + pick(longest_lease_ms - least_delegation_ms);
    request.waits = pick(2) == 0;
    const std::vector<Grant>& grants = home_.witness(request.key).grants();
    if (!grants.empty() && message.call > 1) {  // mostly by the holder of the newest token
      const Grant& grant = grants[grants.size() - 1 - (pick(4) == 0 ? grants.size() / 2 : 0)];
      request.token = grant.token;
      request.holder = pick(8) == 0 ? request.holder : grant.holder;
    }
    return message;
  }

  const char* deliver(const Message& message) {
    switch (message.call) {
      case 2:
        fail([&] { home_.renew(message.request); });
        return "renew";
      case 3:
        fail([&] { home_.release(message.request); });
        return "release";
      default:
        fail([&] { home_.grant(message.request); });
        return "grant";
    }
  }

  // Each point in turn, and then the home dies there or only the session.
  template <typename Call>
  void fail(Call call) {
    const bool fails = pick(10) == 0;
    const int turn = fails ? ++failures_ : 0;
    home_.stop_at = fails ? static_cast<Point>(turn % 5) : Point::none;
    call();
    if (fails && turn % 6 == 0) {
      home_.begin_life(false);
    }
  }

  const char* happen() {
    const std::vector<std::string> homes[] = {{"a"}, {"a"}, {"a", "b"}, {"a", "b"}, {"b"}, {}};
    const std::vector<std::string>& some = homes[pick(6)];
    const int64_t epoch = home_.epoch() + pick(4) - 1;
    switch (pick(16)) {
      case 0:
        home_.stage(std::max<int64_t>(epoch, 1), some);
        return "stage";
      case 1:
        home_.install(std::max<int64_t>(epoch, 1), some);
        return "install";
      case 2:
        home_.begin_life(true);
        return "a copy begins to live";
      case 3:
        home_.set_counter_back();
        return "somebody sets the counter back";
      case 4:
        home_.end_waits();
        return "all give up";
      case 5:
      case 6:
      case 7:
      case 8:
        home_.mend_counter();
        return "and sets it right";
      default:
        home_.activate();
        return "activate";
    }
  }

  // Of all tokens that anybody was granted, whoever shows them.
  void check_writes() {
    for (int key = 0; key < key_count; ++key) {
      const std::vector<Grant>& grants = home_.witness(key).grants();
      for (size_t i = grants.size() - std::min<size_t>(grants.size(), 12); i < grants.size(); ++i) {
        for (int holder = 0; holder < holders; ++holder) {
          const bool may =
              home_.is_active() && home_.witness(key).counts(grants[i], holder, home_.moment());
          ASSERT_EQ(home_.accepts(key, holder, grants[i].token), may)
              << "key " << key << ", holder " << holder << ", "
              << spell_token(grants[i].token).text;
        }
      }
    }
  }

  // The run would show nothing if nobody had got anything.
  void check_coverage() {
    size_t grants = 0;
    for (int key = 0; key < key_count; ++key) {
      grants += home_.witness(key).grants().size();
    }
    EXPECT_GT(grants, 50U);
  }

  // Whatever happened, a key is granted as soon as its holder has lost it.
  void settle_down() {
    home_.stop_at = Point::none;
    home_.install(home_.epoch() + 1, {"a"});
    home_.mend_counter();
    for (int key = 0; key < key_count; ++key) {
      Request request;
      request.key = key;
      request.holder = holders;
      request.id = ++last_request_;
      request.lease_ms = 1000;
      const int64_t latest = home_.now_ms + longest_lease_ms + DelegationHome::skew_ms;
      for (; home_.stored(key).holder != holder_hash(holders); ++home_.now_ms) {
        ASSERT_LE(home_.now_ms, latest);
        home_.grant(request);
      }
    }
  }

  std::mt19937 random_;
  DelegationHome home_;
  std::deque<Message> late_;
  int last_request_ = 0;
  int failures_ = 0;
};

class DelegationProperty : public testing::TestWithParam<unsigned> {};

TEST_P(DelegationProperty, any_sequence_of_calls_and_failures) { Holders(GetParam()).run(); }

INSTANTIATE_TEST_SUITE_P(Seeds, DelegationProperty, testing::Range(1U, 25U));

}  // namespace
}  // namespace fence::test
