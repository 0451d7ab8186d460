// What a session logs of an outage. The scenes in test_trouble.py show what it outlasts.
#include "client/src/lease/outage.h"

#include "regress/client/scene.h"

namespace fence::test {
namespace {

struct Outages : testing::Test {
  std::string fail(Outage::Task task, Duration time, const std::exception& error) {
    return line_of(outage.note_failure(task, error, "db:1", Instant(time)));
  }
  std::string end(Outage::Task task, Duration time, bool succeeded) {
    return line_of(outage.note_end(task, succeeded, "", Instant(time)));
  }
  static std::string line_of(const std::optional<OutageEvent>& event) {
    return event ? event->message : "";
  }
  Outage outage{"me"};
  const ConnectionError down{"down"};
  const int one = 1;
  const int two = 2;
};

TEST_F(Outages, RemindersGrowUpToAnHour) {
  std::vector<int> logged;
  for (int second = 0; second < 10000; ++second) {
    if (!fail(&one, second * 1s, down).empty()) {
      logged.push_back(second);
    }
  }
  EXPECT_EQ(logged, (std::vector{0, 10, 30, 90, 270, 810, 2430, 6030, 9630}));
}

TEST_F(Outages, EachKindOfErrorIsLoggedOnce) {
  EXPECT_EQ(fail(&one, 0s, std::runtime_error("port 1\n")),
            R"(me cannot use the database at db:1, and will try again: port 1\u000a)");
  EXPECT_EQ(fail(&one, 1s, std::runtime_error("port 22\n")), "");
  EXPECT_EQ(fail(&one, 2345ms, connection_error("57P03", "starting")),
            "me still cannot use the database at db:1 after 2.3 s: starting");
  EXPECT_EQ(fail(&two, 3s, connection_error("57P03", "stopping")), "");
  EXPECT_EQ(fail(&one, 3s, std::runtime_error("port 3\n")), "");
  int lines = 0;
  for (size_t size = 1; size < 200; ++size) {
    lines += fail(&one, 4s, ConnectionError(std::string(size, 'x'))).empty() ? 0 : 1;
  }
  EXPECT_EQ(lines, 30);
}

TEST_F(Outages, EndNeedsASuccessAndNothingThatFails) {
  EXPECT_EQ(end(&one, 0s, true), "");
  fail(&one, 0s, down);
  EXPECT_EQ(end(&two, 1s, true), "");
  fail(&one, 2s, down);
  EXPECT_EQ(end(&one, 3s, false), "");
  EXPECT_EQ(end(&two, 12300ms, true), "me can use the database again, after 12.3 s");

  EXPECT_NE(fail(&one, 20s, down), "");
  fail(&two, 20s, down);
  EXPECT_EQ(end(&two, 21s, true), "");
  EXPECT_EQ(end(&one, 22s, false), "me can use the database again, after 2.0 s");
}

}  // namespace
}  // namespace fence::test
