#include "client/cli/timeline.h"

#include <gtest/gtest.h>

#include <random>
#include <set>
#include <sstream>

namespace fence::cli {
namespace {

constexpr int64_t noon_ms = 1'798'632'000'000;

// A minute from noon. With labels of 14 columns, each second is a column.
struct Drawing : testing::Test {
  Timeline timeline{{}, noon_ms + 60'000, 60'000};

  Tenure& add(const std::string& label, int key, int from, int to, const std::string& cause) {
    timeline.tenures.push_back({std::to_string(key), label, cause, noon_ms + from * 1000,
                                (to - from) * 1000, noon_ms + (to + 2) * 1000});
    return timeline.tenures.back();
  }
  void add_keys(const std::string& label, int count, int from, int to, const std::string& cause) {
    for (int key = 0; key < count; ++key) {
      add(label, key, from, to, cause);
    }
  }
};

TEST_F(Drawing, HasALaneForEachLabel) {
  add("before", 0, -30, -20, "expired");
  add_keys("the-old-host:1", 12, -10, 20, "released");
  add_keys("new:2", 12, 21, 40, "expired");
  add("new:2", 0, 15, 43, "expired").is_member = true;
  add("crashes", 0, 5, 9, "expired").is_member = true;
  add_keys("next:3", 11, 45, 0, "");
  add("next:3", 11, 45, 50, "deposed");
  add("next:3", 0, 30, 0, "").is_member = true;

  EXPECT_EQ("\n" + draw(timeline), R"(
2026-12-30T12:00:00Z to 2026-12-30T12:01:00Z, 1s a column
                12:00:00       12:00:15       12:00:30       12:00:45
                +--------------+--------------+--------------+-------------- now
the-old-host:1  12===================                                          0
crashes              ....X                                                     0
new:2                          ......12=================X...                   0
next:3                                        ...............12====~D11=====  11
(total)         12==================0 12================0     12==11========  11

8== holds 8 keys   ~ brief change   . member without shards   X expired
D deposed
)");
}

TEST_F(Drawing, SaysWhereItIsIncomplete) {
  add("the-old-host:1", 0, -50, -40, "deposed").seq = 1;
  add("the-old-host:1", 0, 10, 20, "released").seq = 3;
  add("a", 1, -5, 25, "released").seq = 9;
  add("", 2, 30, 40, "superseded").since_ms.reset();
  add("b", 0, 22, 50, "failover").seq = 4;
  timeline.unrecorded_releases = 2;
  timeline.most_lanes = 4;

  EXPECT_EQ("\n" + draw(timeline), R"(
2026-12-30T12:00:00Z to 2026-12-30T12:01:00Z, 1s a column
                12:00:00       12:00:15       12:00:30       12:00:45
                +--------------+--------------+--------------+-------------- now
a               1=========================                                     0
the-old-host:1            1==========                                          0
b                                     1============================ F          0
(no label)                                               1S                    0
(total)         ??????????~2========1==2=1========================??????????   0

8== holds 8 keys   ~ brief change   S superseded   F failover   ? unknown
incomplete: 1 key had rows trimmed before 2026-12-30T12:00:10Z
incomplete: 1 ownership with an unknown start, drawn only at the end
incomplete: 2 releases that no successor has recorded yet, not drawn
)");
  timeline.most_lanes = 3;
  EXPECT_NE(draw(timeline).find("\n(2 others)  1=========2="), std::string::npos) << draw(timeline);
  EXPECT_NE(draw(timeline).find("incomplete: 2 labels in one lane"), std::string::npos);
}

TEST_F(Drawing, NamesEachLaneDifferently) {
  const std::string pad(30, 'x');
  const std::vector<std::string> labels = {"billing-worker-7d9f8-abcde.cluster.local:1",
                                           "billing-worker-7d9f8-vwxyz.cluster.local:1",
                                           pad + "a" + pad + "a" + pad,
                                           pad + "a" + pad + "b" + pad,
                                           pad + "b" + pad + "b" + pad,
                                           "",
                                           "(no label)"};
  for (const std::string& label : labels) {
    add(label, 0, 0, 10, "released");
  }
  const std::string text = draw(timeline);
  std::set<std::string> names;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    if (line.find("  1==") != std::string::npos) {
      names.insert(line.substr(0, line.find("  ")));
    }
  }
  EXPECT_EQ(names.size(), labels.size()) << text;
  EXPECT_NE(text.find("vwxyz"), std::string::npos) << text;
}

TEST_F(Drawing, FitsEightyColumnsWhateverTheRowsSay) {
  const std::vector<std::string> labels = {"", "a", "\x1b[2J\r\n", std::string(255, 'x') + ":41"};
  const std::vector<std::string> causes = {"",        "released", "expired",
                                           "deposed", "failover", "superseded"};
  std::mt19937 random(1);
  for (int round = 0; round < 200; ++round) {
    const int span = 2 << random() % 20;
    timeline.tenures.clear();
    timeline.period_ms = round % 2 == 0 ? std::optional<int64_t>(span * 500) : std::nullopt;
    timeline.most_lanes = 1 + random() % 5;
    for (size_t rows = random() % 40; rows > 0; --rows) {
      const int from = 70 - static_cast<int>(random() % span);  // also after now
      Tenure& row = add(labels[random() % 4], static_cast<int>(random() % 3), from,
                        from + static_cast<int>(random() % span), causes[random() % 6]);
      row.seq = random() % 9;
      row.is_member = random() % 4 == 0;
      row.since_ms = random() % 8 == 0 ? std::nullopt : row.since_ms;
    }
    std::istringstream lines(draw(timeline));
    for (std::string line; std::getline(lines, line);) {
      ASSERT_LE(line.size(), 80U) << line;
      ASSERT_EQ(line.find_first_of("\x1b\r"), std::string::npos);
    }
  }
}

}  // namespace
}  // namespace fence::cli
