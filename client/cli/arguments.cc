#include "client/cli/arguments.h"

#include <getopt.h>

#include <algorithm>
#include <charconv>
#include <cstdlib>
#include <cstring>

#include "client/cli/address.h"
#include "client/cli/text.h"
#include "client/cli/times.h"
#include "client/src/opening.h"
#include "core/base/number.h"

namespace fence::cli {

namespace {

[[noreturn]] void reject(const std::string& fault,
                         const std::vector<std::string>& suggestions = {}) {
  std::string meant;
  for (const std::string& one : suggestions) {
    meant += (meant.empty() ? "did you mean " : " or ") + one;
  }
  throw ProgrammingError(fault + "; hint: " + (meant.empty() ? "run `fence --help`" : meant + "?"));
}

// A mistyped --url can hold a password.
std::string without_value(const std::string& word) {
  return word.substr(0, word.find_first_of("=:"));
}

// After `--tick $EMPTY`, the address would become that option's value, which messages quote.
bool passes_address(std::string_view word) {
  return word == "--url" || word == "-d" ||
         (word.starts_with('-') && (word.contains("://") || word.contains("password")));
}

// Why getopt_long has just refused the word.
std::string fault_in(const std::string& word, bool lacks_value) {
  if (lacks_value) {
    return word + " requires a value";
  }
  if (word[1] == '-' && optopt != 0) {
    return word + " is not valid, because " + without_value(word) + " takes no value";
  }
  const bool known_letter = word.size() > 2 && word[2] == '=' && optopt == '=';
  return without_value(word) + (known_letter ? " takes no value" : " is not a valid option");
}

const Command* command_named(const std::string& name) {
  const auto found = std::find_if(commands.begin(), commands.end(),
                                  [&](const Command& one) { return one.name == name; });
  return found == commands.end() ? nullptr : &*found;
}

std::vector<std::string> commands_like(const std::string& word) {
  std::vector<std::string> names = {"help"};
  for (const Command& command : commands) {
    names.emplace_back(command.name);
  }
  return word == "version" ? std::vector<std::string>{"--version"} : closest(word, names);
}

// Among those that the command takes. None for a single letter, or for a name that is right.
std::vector<std::string> options_like(const std::string& word, const Command* command) {
  const std::string typed = without_value(word);
  if (typed.size() <= 2) {
    return {};
  }
  std::vector<std::string> names;
  for (const Flag& flag : flags) {
    if (takes(command, flag)) {
      names.emplace_back(flag.name);
    }
  }
  names = closest(typed.substr(typed[1] == '-' ? 2 : 1), names);
  for (std::string& name : names) {
    name.insert(0, "--");
  }
  names.erase(std::remove(names.begin(), names.end(), typed), names.end());
  return names;
}

}  // namespace

int64_t parse_number(const std::string& name, const std::string& text, int64_t least,
                     int64_t most) {
  int64_t number = 0;  // it may have leading zeros, as from date +%j
  const char* end = text.data() + text.size();
  const std::from_chars_result parsed = std::from_chars(text.data(), end, number);
  if (parsed.ec != std::errc() || parsed.ptr != end || number < least || number > most) {
    reject(name + " must be an integer from " + std::to_string(least) + " to " +
           std::to_string(most) + ", not \"" + text + "\"");
  }
  return number;
}

std::string environment(const char* name) { return Value(std::getenv(name)).text(); }

void Arguments::parse(int count, char** words) {
  // With the dash, operands come in order and no word moves, so optind tells which word is read.
  std::string letters = "-:";
  std::vector<option> options;
  for (const Flag& flag : flags) {
    const bool takes_value = *flag.value != '\0';
    letters += flag.letter + std::string(takes_value ? ":" : "");
    options.push_back(
        {flag.name, takes_value ? required_argument : no_argument, nullptr, flag.letter});
  }
  options.emplace_back();
  char** const dashes = std::find(words, words + count, std::string_view("--"));
  const size_t literal = std::max<ptrdiff_t>(words + count - dashes - 1, 0);
  std::string fault;
  std::string faulty_word;
  for (int letter = 0, at = optind;
       (letter = getopt_long(count, words, letters.c_str(), options.data(), nullptr)) != -1;
       at = optind) {
    const std::string word = words[at];
    const auto flag = std::find_if(flags.begin(), flags.end(),
                                   [&](const Flag& one) { return one.letter == letter; });
    if (letter == 1) {
      operands_.push_back(word);
    } else if (flag != flags.end() && optarg != nullptr && passes_address(optarg)) {
      reject(fault_in(without_value(word), true));
    } else if (flag != flags.end()) {
      given_[flag->name] = {word[1] == '-' ? without_value(word) : std::string{'-', flag->letter},
                            Value(optarg).text()};
      if (flag->name == std::string_view("url")) {
        std::memset(optarg, 'x', std::strlen(optarg));  // Otherwise ps would show a password.
      }
    } else if (fault.empty()) {
      fault = fault_in(word, letter == ':');
      faulty_word = word;
    }
  }
  if (!fault.empty()) {
    reject(fault,
           options_like(faulty_word, operands_.empty() ? nullptr : command_named(operands_[0])));
  }
  operands_.insert(operands_.end(), words + optind, words + count);
  if (!operands_.empty() && operands_[0] == "help") {
    given_["help"] = {};
    operands_.erase(operands_.begin());
  }
  if (operands_.empty()) {
    return;
  }
  command_ = command_named(operands_[0]);
  if (command_ == nullptr) {
    reject("unknown command " + without_value(operands_[0]), commands_like(operands_[0]));
  }
  operands_.erase(operands_.begin());
  if (!has("help")) {
    check(literal);
  }
}

void Arguments::check(size_t literal) {
  const std::string wanted = command_->operands;
  const size_t most = wanted.empty() ? 0 : 1 + std::count(wanted.begin(), wanted.end(), ' ');
  const size_t least = most - std::count(wanted.begin(), wanted.end(), '[');
  bool fits = operands_.size() >= least && operands_.size() <= most;
  if (command_->run == run_command) {
    // The `--` is required, or options of the command would be taken for ours. It is the second
    // one if a first one protects a name that begins with a dash.
    const bool second =
        operands_.size() > 2 && operands_[2] == "--" && literal > operands_.size() - 2;
    if (second) {
      operands_.erase(operands_.begin() + 2);
    }
    fits = operands_.size() > 2 && (second || literal == operands_.size() - 2);
  }
  if (!fits) {
    const bool joined =
        least > 1 && !operands_.empty() && operands_[0].find('/') != std::string::npos;
    reject(command_->name + (" takes " + (wanted.empty() ? "no operands" : wanted)) +
           (joined ? ", with a space and not a slash before KEY" : ""));
  }
  for (const Flag& flag : flags) {
    const auto allows = [&](const Flag& one) {
      return one.letter == flag.letter && takes(command_, one);
    };
    if (has(flag.name) && std::none_of(flags.begin(), flags.end(), allows)) {
      reject(std::string(command_->name) + " does not accept " + given_.at(flag.name).typed);
    }
  }
}

int64_t Arguments::number(const std::string& flag, int64_t otherwise, int64_t least,
                          int64_t most) const {
  return has(flag) ? parse_number(given_.at(flag).typed, given_.at(flag).value, least, most)
                   : otherwise;
}

std::optional<int64_t> Arguments::tick(const std::string& flag) const {
  if (!has(flag)) {
    return std::nullopt;
  }
  const auto& [typed, text] = given_.at(flag);
  const std::optional<int64_t> tick = parse_tick(text);
  if (!tick) {
    reject(typed + " must be an integer of 64 bits, or a valid date such as 2027-01-31, not \"" +
           text + "\"");
  }
  return tick;
}

std::string Arguments::choice(const std::string& flag, const std::string& usual,
                              const std::string& other) const {
  if (!has(flag)) {
    return usual;
  }
  const auto& [typed, text] = given_.at(flag);
  if (text != usual && text != other) {
    reject(typed + " must be " + usual + " or " + other + ", not \"" + text + "\"");
  }
  return text;
}

std::optional<Duration> Arguments::duration(const std::string& flag, Duration least, Bare bare,
                                            std::chrono::hours most) const {
  if (!has(flag)) {
    return std::nullopt;
  }
  const auto& [typed, text] = given_.at(flag);
  const bool in_ms = text == "0" || (bare == Bare::milliseconds && parse_decimal(text).ok);
  const std::optional<Duration> time = parse_duration(in_ms ? text + "ms" : text, most);
  if (!time || *time < least) {
    const int64_t hours = most.count();
    reject(typed + " must be a duration such as 500ms, 30s or 1h30m, from " +
           std::to_string(least.count()) + "ms to " +
           (hours > 24 ? std::to_string(hours / 24) + "d" : std::to_string(hours) + "h") +
           (flag == "since" ? ", or a time such as 2026-12-31T16:00:00Z" : "") + ", not \"" + text +
           "\"");
  }
  return time;
}

std::string Arguments::url() const {
  return find_url(has("url") ? std::optional(text("url")) : std::nullopt);
}

Options Arguments::with_timeout(Options options, Duration wait) const {
  options.timeout = std::min(wait + duration("timeout", Duration(1)).value_or(options.timeout),
                             Duration(most_ms));
  return options;
}

Database Arguments::open(Options options, Duration wait) const {
  options = with_timeout(std::move(options), wait);
  return Database::open(url(), Fencing::unfenced, options);
}

Database Arguments::open_any_release(Options options) const {
  options = with_timeout(std::move(options), {});
  return open_unchecked(url(), options);
}

Database Arguments::open_to_run() const {
  const Options options = with_timeout({}, {});
  return Database::open_lazily(url(), Fencing::required, options);
}

Database Arguments::open_to_read(Options options) const {
  options.any_host = true;
  return open(options);
}

}  // namespace fence::cli
