#include "client/cli/arguments.h"

#include <getopt.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <cstdlib>

#include "core/base/number.h"

namespace fence::cli {

namespace {

[[noreturn]] void reject(const std::string& fault) {
  throw ProgrammingError(fault + "; hint: run `fence --help`");
}

// A mistyped --url can hold a password.
std::string without_value(const std::string& word) { return word.substr(0, word.find('=')); }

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

// Adds up parts such as 1h and 0.5m. None if it is malformed or above the limit. Python and Node
// read the same texts: see regress/conformance/vectors/durations.json.
std::optional<Duration> parse_duration(std::string_view text, Duration most) {
  static const std::map<std::string_view, int64_t> units = {
      {"ms", 1}, {"s", 1000}, {"m", 60'000}, {"h", 3'600'000}, {"d", most_ms}};
  constexpr const char* digits = "0123456789";
  // Less than a millisecond must not become 0, which means no wait or no interval.
  const Duration least(text.find_first_of("123456789") == std::string_view::npos ? 0 : 1);
  Duration sum(0);
  do {
    while (text.size() > 1 && text[0] == '0' &&
           std::isdigit(static_cast<unsigned char>(text[1])) != 0) {
      text.remove_prefix(1);  // `fence status` prints 2h03m
    }
    const size_t point = std::min(text.find_first_not_of(digits), text.size());
    const size_t unit_at = text.substr(point, 1) == "."
                               ? std::min(text.find_first_not_of(digits, point + 1), text.size())
                               : point;
    const size_t end = std::min(text.find_first_of(digits, unit_at), text.size());
    const ParsedNumber count = parse_decimal(text.substr(0, point));
    const auto unit = units.find(text.substr(unit_at, end - unit_at));
    if (!count.ok || unit == units.end() || count.value > (most - sum).count() / unit->second) {
      return std::nullopt;
    }
    int64_t fraction_ms = 0;
    for (size_t digit = unit_at - 1; digit > point; --digit) {
      fraction_ms = (fraction_ms + (text[digit] - '0') * unit->second) / 10;
    }
    sum += Duration(count.value * unit->second + fraction_ms);
    text.remove_prefix(end);
  } while (!text.empty() && sum <= most);
  return sum <= most ? std::optional(std::max(sum, least)) : std::nullopt;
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
  // These abbreviations were released before --tick, --timeline, --max-stall, --since and --jobs.
  for (const char* abbreviation : {"t", "ti", "tim", "time"}) {
    options.push_back({abbreviation, required_argument, nullptr, 't'});
  }
  for (const char* abbreviation : {"ma", "max", "max-"}) {
    options.push_back({abbreviation, required_argument, nullptr, 'H'});
  }
  options.push_back({"s", required_argument, nullptr, 'S'});
  options.push_back({"j", no_argument, nullptr, 'j'});
  options.emplace_back();
  char** const dashes = std::find(words, words + count, std::string_view("--"));
  const size_t literal = std::max<ptrdiff_t>(words + count - dashes - 1, 0);
  std::string fault;
  for (int letter = 0, at = optind;
       (letter = getopt_long(count, words, letters.c_str(), options.data(), nullptr)) != -1;
       at = optind) {
    const std::string word = words[at];
    const auto flag = std::find_if(flags.begin(), flags.end(),
                                   [&](const Flag& one) { return one.letter == letter; });
    if (letter == 1) {
      operands_.push_back(word);
    } else if (flag != flags.end()) {
      given_[flag->name] = {word[1] == '-' ? without_value(word) : std::string{'-', flag->letter},
                            Value(optarg).text()};
    } else if (fault.empty()) {
      fault = fault_in(word, letter == ':');
    }
  }
  if (!fault.empty()) {
    reject(fault);
  }
  operands_.insert(operands_.end(), words + optind, words + count);
  if (!operands_.empty() && operands_[0] == "help") {
    given_["help"] = {};
    operands_.erase(operands_.begin());
  }
  if (operands_.empty()) {
    return;
  }
  const std::string name = operands_[0];
  const auto found = std::find_if(commands.begin(), commands.end(),
                                  [&](const Command& one) { return one.name == name; });
  if (found == commands.end()) {
    reject("unknown command " + name);
  }
  command_ = &*found;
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
           ", not \"" + text + "\"");
  }
  return time;
}

std::string Arguments::url() const {
  std::string url = has("url") ? given_.at("url").value : environment("FENCE_URL");
  // libpq reads the variables itself. Without one of these it would guess a local server.
  const bool names_server =
      !(environment("PGHOST") + environment("PGHOSTADDR") + environment("PGSERVICE")).empty();
  if (url.empty() && !has("url") && names_server) {
    return "postgresql://";
  }
  if (url.empty()) {
    throw ProgrammingError(
        "no database specified; hint: pass --url sqlite:PATH or --url postgresql://HOST/DATABASE, "
        "or set FENCE_URL or PGHOST");
  }
  return url;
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

Database Arguments::open_to_run() const {
  const Options options = with_timeout({}, {});
  return Database::open_lazily(url(), Fencing::required, options);
}

Database Arguments::open_to_read(Options options) const {
  options.any_host = true;
  return open(options);
}

}  // namespace fence::cli
