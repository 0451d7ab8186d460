#include "client/cli/times.h"

#include <algorithm>
#include <charconv>
#include <cstring>
#include <ctime>
#include <map>

#include "client/cli/text.h"
#include "core/base/number.h"

namespace fence::cli {

namespace {

constexpr std::string_view decimal_digits = "0123456789";
constexpr int64_t ms_per_day = 86'400'000;

// Removes the leading characters that are in the set, and returns them.
std::string_view take(std::string_view* text, std::string_view set, size_t most = SIZE_MAX) {
  const std::string_view taken = text->substr(0, std::min(text->find_first_not_of(set), most));
  text->remove_prefix(taken.size());
  return taken;
}

bool take_one(std::string_view* text, std::string_view set) { return !take(text, set, 1).empty(); }

bool take_field(std::string_view* text, size_t digits, int most, int* field) {
  const std::string_view taken = take(text, decimal_digits, digits);
  *field = taken.size() == digits ? std::stoi(std::string(taken)) : -1;
  return *field >= 0 && *field <= most;
}

std::string_view take_fraction(std::string_view* text) {
  return take_one(text, ".") ? take(text, decimal_digits) : "";
}

int64_t fraction_of(int64_t unit, std::string_view digits) {
  int64_t part = 0;
  for (auto digit = digits.rbegin(); digit != digits.rend(); ++digit) {
    part = (part + (*digit - '0') * unit) / 10;
  }
  return part;
}

// In milliseconds, or 0 if there is no such unit. M could be a minute or a month.
int64_t unit_named(std::string_view name) {
  static const std::map<int64_t, std::string_view> units = {
      {1, " ms msec msecs millisecond milliseconds "},
      {1000, " s sec secs second seconds "},
      {60'000, " m min mins minute minutes "},
      {3'600'000, " h hr hrs hour hours "},
      {ms_per_day, " d day days "},
      {7 * ms_per_day, " w week weeks "}};
  const std::string word = " " + lowercase(std::string(name)) + " ";
  for (const auto& [ms, names] : units) {
    if (name != "M" && names.find(word) != std::string_view::npos) {
      return ms;
    }
  }
  return 0;
}

// In minutes east of UTC.
std::optional<int> parse_zone(std::string_view text) {
  take(&text, " ");
  if (text.empty() || text == "z" || text == "utc") {
    return 0;
  }
  const int sign = text[0] == '-' ? -1 : 1;
  int hours = 0;
  int minutes = 0;
  bool valid = take_one(&text, "+-") && take_field(&text, 2, 23, &hours);
  if (take_one(&text, ":") || !text.empty()) {
    valid = valid && take_field(&text, 2, 59, &minutes) && text.empty();
  }
  return valid ? std::optional(sign * (60 * hours + minutes)) : std::nullopt;
}

// HH:MM[:SS[.FRACTION]][ZONE], in milliseconds from midnight UTC.
std::optional<int64_t> parse_time_of_day(std::string_view text) {
  int hour = 0;
  int minute = 0;
  int second = 0;
  int64_t ms = 0;
  bool valid =
      take_field(&text, 2, 23, &hour) && take_one(&text, ":") && take_field(&text, 2, 59, &minute);
  if (take_one(&text, ":")) {
    valid = valid && take_field(&text, 2, 59, &second);
    ms = fraction_of(1000, take_fraction(&text));
  }
  const std::optional<int> zone = parse_zone(text);
  if (!valid || !zone) {
    return std::nullopt;
  }
  return int64_t{1000} * (60 * (60 * hour + minute - *zone) + second) + ms;
}

// YYYY-MM-DD, with or without a time of day.
std::optional<int64_t> parse_date(std::string_view text) {
  tm date{};
  if (!take_field(&text, 4, 9999, &date.tm_year) || !take_one(&text, "-") ||
      !take_field(&text, 2, 12, &date.tm_mon) || !take_one(&text, "-") ||
      !take_field(&text, 2, 31, &date.tm_mday)) {
    return std::nullopt;
  }
  date.tm_year -= 1900;
  const int month = --date.tm_mon;
  const int64_t midnight = int64_t{1000} * timegm(&date);
  if (date.tm_mon != month) {  // timegm moves February 30 into March
    return std::nullopt;
  }
  if (text.empty()) {
    return midnight;
  }
  const auto ms = take_one(&text, "t ") ? parse_time_of_day(text) : std::nullopt;
  return ms ? std::optional(midnight + *ms) : std::nullopt;
}

}  // namespace

std::optional<Duration> parse_duration(std::string_view text, Duration most) {
  // Less than a millisecond must not become 0, which means no wait or no interval.
  const Duration least(text.find_first_of("123456789") == std::string_view::npos ? 0 : 1);
  Duration sum(0);
  take(&text, " ");
  do {
    std::string_view whole = take(&text, decimal_digits);
    take(&whole, "0", std::max<size_t>(whole.size(), 1) - 1);  // `fence status` prints 2h03m
    const ParsedNumber count = parse_decimal(whole);
    const std::string_view fraction = take_fraction(&text);
    take(&text, " ");
    const std::string_view name = text.substr(0, text.find_first_of(" 0123456789"));
    const int64_t unit = unit_named(name);
    if (!count.ok || unit == 0 || count.value > (most - sum).count() / unit) {
      return std::nullopt;
    }
    sum += Duration(count.value * unit + fraction_of(unit, fraction));
    text.remove_prefix(name.size());
    take(&text, " ");
  } while (!text.empty() && sum <= most);
  return sum <= most ? std::optional(std::max(sum, least)) : std::nullopt;
}

std::optional<int64_t> parse_tick(std::string_view text) {
  int64_t number = 0;  // it may have leading zeros, as from date +%j
  const char* end = text.data() + text.size();
  const std::from_chars_result parsed = std::from_chars(text.data(), end, number);
  if (parsed.ec == std::errc() && parsed.ptr == end) {
    return number;
  }
  const auto ms = text.size() == std::strlen("YYYY-MM-DD") ? parse_date(text) : std::nullopt;
  return ms ? std::optional(*ms / 1000) : std::nullopt;
}

std::optional<int64_t> parse_time(const std::string& text, int64_t now_ms) {
  // A job's last_success in JSON. A shorter number is rather a duration that lacks its unit.
  if (const ParsedNumber ms = parse_decimal(text); ms.ok && text.size() == 13 && text[0] != '-') {
    return ms.value;
  }
  const std::string lower = lowercase(text);
  if (const std::optional<int64_t> ms = parse_time_of_day(lower)) {
    return now_ms - (now_ms - *ms) % ms_per_day;
  }
  const int this_year = std::stoi(iso_time(now_ms));
  for (const int year : {this_year, this_year - 1}) {
    if (const auto ms = parse_date(std::to_string(year) + "-" + lower); ms && *ms <= now_ms) {
      return ms;
    }
  }
  return parse_date(lower);
}

}  // namespace fence::cli
