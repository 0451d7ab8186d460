#include "fence/value.h"

#include <algorithm>
#include <cstdio>
#include <ctime>

#include "client/src/failure.h"

namespace fence {
inline namespace client {

namespace {

using std::chrono::microseconds;
using std::chrono::seconds;

// Removes the digits at the beginning of the text, and returns them.
std::string take_digits(std::string_view* text) {
  const std::string digits(text->substr(0, text->find_first_not_of("0123456789")));
  text->remove_prefix(digits.size());
  return digits;
}

bool take(std::string_view* text, char mark) {
  const bool is_there = text->starts_with(mark);
  text->remove_prefix(is_there ? 1 : 0);
  return is_there;
}

// Removes a time zone, such as Z, +02 or -03:30, and returns its offset from UTC.
seconds take_offset(std::string_view* text) {
  const bool is_west = take(text, '-');
  seconds offset{0};
  if (is_west || take(text, '+')) {
    int unit = 3600;
    do {
      const std::string digits = take_digits(text);
      if (digits.size() != 2) {
        *text = "?";
        break;
      }
      offset += seconds(std::stoi(digits) * unit);
    } while ((unit /= 60) > 0 && take(text, ':'));
  } else {
    take(text, 'Z');
  }
  return is_west ? -offset : offset;
}

}  // namespace

Value Value::bytes(std::string bytes) {
  Value value(std::move(bytes));
  value.type_ = Type::bytes;
  return value;
}

Value Value::of_real(double number) {
  char digits[32];
  Value value(std::string(digits, std::to_chars(digits, std::end(digits), number).ptr));
  value.type_ = Type::real;
  return value;
}

Value Value::of_time(Time time) {
  const auto whole = std::chrono::floor<seconds>(time);
  const std::time_t since_1970 = whole.time_since_epoch().count();
  std::tm parts{};
  gmtime_r(&since_1970, &parts);
  const int year = parts.tm_year + 1900;
  if (year < 1 || year > 9999) {
    local_error(Code::out_of_range, "a time must lie in the years 1 to 9999").raise();
  }
  char text[96];
  std::snprintf(text, sizeof text, "%04d-%02d-%02d %02d:%02d:%02d.%06d+00:00", year,
                parts.tm_mon + 1, parts.tm_mday, parts.tm_hour, parts.tm_min, parts.tm_sec,
                static_cast<int>((time - whole).count()));
  return text;
}

// std::chrono::parse would need GCC 14.
Value::Time Value::time() const {
  std::tm parts{};
  const char* end = strptime(text_.c_str(), "%Y-%m-%d", &parts);
  if (end != nullptr && (*end == ' ' || *end == 'T')) {
    end = strptime(end + 1, "%H:%M:%S", &parts);
  }
  std::string_view rest = end == nullptr ? "?" : end;
  const std::string fraction = (take(&rest, '.') ? take_digits(&rest) : "") + "000000";
  const seconds offset = take_offset(&rest);
  require(rest.empty(), "a time in the ISO style");
  return Time(seconds(timegm(&parts)) - offset + microseconds(std::stoi(fraction.substr(0, 6))));
}

// The value itself stays out of the message, because it can be a secret.
void Value::require(bool fits, const char* wanted) const {
  if (!fits) {
    throw ProgrammingError((is_null() ? "the value is NULL, not " : "the value is not ") +
                           std::string(wanted));
  }
}

void Result::reject(size_t column, const Error& why) const {
  throw ProgrammingError("in column " + std::to_string(column + 1) + " (" +
                         in_quotes(columns.at(column)) + "), " + why.what());
}

void Result::require_count(const char* of, size_t found, size_t wanted) {
  if (found != wanted) {
    throw ProgrammingError(std::string("the number of ") + of + " in the result is " +
                           std::to_string(found) + ", not " + std::to_string(wanted));
  }
}

}  // namespace client
}  // namespace fence
