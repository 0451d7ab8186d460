// The command line, checked against the tables of commands.h. A fault is a ProgrammingError.
#ifndef FENCE_CLI_ARGUMENTS_H
#define FENCE_CLI_ARGUMENTS_H

#include <map>
#include <string>
#include <vector>

#include "client/cli/commands.h"
#include "fence/database.h"

namespace fence::cli {

// A day: the longest lease, wait or timeout.
constexpr int64_t most_ms = 86'400'000;
// Ten years: how far an option can look back.
constexpr std::chrono::hours longest_age{3660 * 24};

// What a duration without a unit means. `fence run` refuses one: `--lease 30` reads as seconds.
enum class Bare { milliseconds, refused };

class Arguments {
 public:
  // The sound flags are known after a fault, too.
  void parse(int count, char** words);

  const Command* command() const noexcept { return command_; }  // nullptr: none was named
  const std::vector<std::string>& operands() const noexcept { return operands_; }
  bool has(const std::string& flag) const { return given_.count(flag) > 0; }
  // As it was typed. Empty if the flag is not given.
  std::string text(const std::string& flag) const { return has(flag) ? given_.at(flag).value : ""; }
  int64_t number(const std::string& flag, int64_t otherwise, int64_t least = 0,
                 int64_t most = INT64_MAX) const;
  // An integer or a date, as parse_tick reads it. None if the flag is not given.
  std::optional<int64_t> tick(const std::string& flag) const;
  // The first of the two if the flag is not given.
  std::string choice(const std::string& flag, const std::string& usual,
                     const std::string& other) const;
  // Numbers with units, as in 1h30m. None if the flag is not given.
  std::optional<Duration> duration(const std::string& flag, Duration least,
                                   Bare bare = Bare::milliseconds,
                                   std::chrono::hours most = std::chrono::hours(24)) const;

  std::string url() const;
  // Also one that cannot fence: that is what some commands are there to show, or to mend.
  // wait: what a statement takes on purpose, beside --timeout.
  Database open(Options options = {}, Duration wait = {}) const;
  // The same, and a standby will do.
  Database open_to_read(Options options = {}) const;
  // Like open(), but it accepts a Fence that is too old, and does not connect yet.
  Database open_any_release(Options options = {}) const;
  // With fencing. It does not connect yet, so that --wait covers the first connection.
  Database open_to_run() const;

 private:
  Options with_timeout(Options options, Duration wait) const;
  // literal: how many words followed the first `--`.
  void check(size_t literal);

  const Command* command_ = nullptr;
  std::vector<std::string> operands_;
  struct Given {
    std::string typed;  // the flag as it was spelled, for messages
    std::string value;
  };
  std::map<std::string, Given> given_;
};

int64_t parse_number(const std::string& name, const std::string& text, int64_t least = 0,
                     int64_t most = INT64_MAX);

// Empty where it is not set.
std::string environment(const char* name);

}  // namespace fence::cli

#endif
