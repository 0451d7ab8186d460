// Values on their way to either engine and back.
#include <cmath>

#include "regress/client/scene.h"

namespace fence::test {
namespace {

using Time = std::chrono::sys_time<std::chrono::microseconds>;

static_assert(!std::is_constructible_v<Value, char>);

struct TypedValues : Scene {
  TypedValues() {
    ask(on_sqlite() ? "CREATE TABLE t(r, at, b, s)"
                    : "CREATE TABLE t(r float8, at timestamptz, b bytea, s text)");
  }
};
ON_BOTH(TypedValues);

TEST_P(TypedValues, ComeBackAsTheyWent) {
  const Time at(1799530567478181us);
  const std::vector<std::byte> bytes = {std::byte{0}, std::byte{255}};
  if (!on_sqlite()) {
    ask("SET TimeZone = 'America/St_Johns'");
  }
  for (const double real : {1799530567.478181, 0.1 + 0.2, -2.0, 5e-324, 1e308, -HUGE_VAL}) {
    EXPECT_EQ(
        admin.execute("INSERT INTO t VALUES ($1, $2, $3, $4)", {real, at, bytes, std::nullopt}), 1);
    const Result row = admin.read("SELECT * FROM t WHERE r = $1", {real});
    EXPECT_EQ((row.one<double, Time, std::vector<std::byte>, std::optional<std::string>>()),
              std::tuple(real, at, bytes, std::optional<std::string>()));
  }
  EXPECT_EQ(admin.execute("UPDATE t SET s = $1 WHERE r < 0", {std::string_view("ab", 1)}), 2);
  EXPECT_EQ(admin.execute("SELECT * FROM t"), 0);
  EXPECT_EQ(admin.execute("DELETE FROM t WHERE s = 'b'"), 0);
  EXPECT_EQ(
      (admin.read("SELECT s, r < -3 FROM t WHERE s = 'a' ORDER BY r").all<std::string, bool>()),
      (std::vector<std::tuple<std::string, bool>>{{"a", true}, {"a", false}}));
  EXPECT_EQ(OUTCOME(admin.execute("UPDATE t SET r = $1", {std::nan("")})),
            on_sqlite() ? "programming ZF010" : "ok");
}

TEST_P(TypedValues, WrongShapeThrows) {
  EXPECT_THROW(admin.read("SELECT r, s FROM t").all<double>(), ProgrammingError);
  EXPECT_THROW(admin.read("SELECT r FROM t").one<double>(), ProgrammingError);
  EXPECT_THROW(admin.read("SELECT 1 UNION SELECT 2").one<int>(), ProgrammingError);
  std::string message;
  run_reported([&] { admin.read("SELECT 1, NULL AS price").one<int, std::string>(); },
               [&](const std::exception& error) { message = error.what(); });
  EXPECT_EQ(message, "in column 2 (\"price\"), the value is NULL, not a text");
}

TEST(Values, WhatDoesNotFitThrows) {
  EXPECT_THROW(Value().as<std::string>(), ProgrammingError);
  EXPECT_THROW(Value().as<int>(), ProgrammingError);
  EXPECT_THROW(Value(256).as<uint8_t>(), ProgrammingError);
  EXPECT_THROW(Value(-1).as<unsigned>(), ProgrammingError);
  EXPECT_THROW(Value(1.5).as<int>(), ProgrammingError);
  EXPECT_THROW(Value(1e300).as<float>(), ProgrammingError);
  EXPECT_THROW(Value(2).as<bool>(), ProgrammingError);
  EXPECT_THROW(Value{Time::max()}, ProgrammingError);
  EXPECT_THROW(Value("9999-01-01").as<std::chrono::system_clock::time_point>(), ProgrammingError);
  for (const char* text : {"", "infinity", "2027-01-10 08:00:00 BC", "2027-01-10 08:00:00+2"}) {
    EXPECT_THROW(Value(text).as<Time>(), ProgrammingError) << text;
  }
  EXPECT_EQ(Value(UINT64_MAX).as<uint64_t>(), UINT64_MAX);
  EXPECT_EQ(Value("1970-01-01T00:00:01.5Z").as<Time>(), Time(1500ms));
  EXPECT_EQ(Value(Time(-1us)).text(), "1969-12-31 23:59:59.999999+00:00");
}

}  // namespace
}  // namespace fence::test
