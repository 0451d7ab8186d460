// What goes into a statement and what comes out of it, the same on both engines.
#ifndef FENCE_VALUE_H
#define FENCE_VALUE_H

#include <charconv>
#include <chrono>
#include <concepts>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

#include "fence/error.h"

namespace fence {
inline namespace client {

// A copy of any bytes, such as an entry's payload. It converts from a string, a string_view, or a
// contiguous range of std::byte.
class Bytes {
 public:
  Bytes() = default;
  template <std::convertible_to<std::string> Text>
  Bytes(Text&& text) : bytes_(std::forward<Text>(text)) {}
  Bytes(std::string_view text) : bytes_(text) {}
  Bytes(const char* begin, size_t size) : bytes_(begin, size) {}
  template <std::convertible_to<std::span<const std::byte>> Range>
  Bytes(const Range& range)
      : Bytes(reinterpret_cast<const char*>(std::data(range)), std::size(range)) {}

  // Moves the bytes out.
  std::string take() && noexcept { return std::move(bytes_); }

 private:
  std::string bytes_;
};

// Booleans come out as the integers 0 and 1; reals, times, JSON and all other types as their text.
class Value {
 public:
  enum class Type { null, integer, text, bytes, real };

  Value() = default;  // NULL
  Value(std::nullopt_t /*null*/) {}
  // An unsigned number above 2^63-1 is not wrapped: it goes as its decimal text.
  template <std::integral Integer>
  Value(Integer number)
      : type_(number > 0 && static_cast<int64_t>(number) < 0 ? Type::text : Type::integer),
        text_(std::to_string(number)) {}
  // A char could mean a number or a text, so convert it to the one that you mean.
  Value(char) = delete;
  // It is sent with all its digits. SQLite has no NaN, so there that is a ProgrammingError.
  template <std::floating_point Real>
  Value(Real number) : Value(of_real(number)) {}
  // UTF-8 without NUL.
  Value(std::string text) : type_(Type::text), text_(std::move(text)) {}
  Value(std::string_view text) : Value(std::string(text)) {}
  Value(const char* text) : Value(text == nullptr ? Value() : Value(std::string(text))) {}
  // A contiguous range of std::byte is sent as bytea or BLOB.
  template <std::convertible_to<std::span<const std::byte>> Range>
  Value(const Range& range) : Value(bytes(Bytes(range).take())) {}
  // It is sent as a text in UTC, rounded down to microseconds: "2027-01-10 08:00:00.000000+00:00".
  // ProgrammingError outside the years 1 to 9999.
  template <typename Unit>
  Value(std::chrono::sys_time<Unit> time)
      : Value(of_time(std::chrono::floor<std::chrono::microseconds>(time))) {}
  template <typename Inner>
  Value(const std::optional<Inner>& maybe) : Value(maybe ? Value(*maybe) : Value()) {}
  // bytea or BLOB: any bytes.
  static Value bytes(std::string bytes);

  Type type() const noexcept { return type_; }
  bool is_null() const noexcept { return type_ == Type::null; }
  // Of an integer, or of text that spells one; else ProgrammingError.
  int64_t integer() const { return as<int64_t>(); }
  // The text, the bytes, the digits of an integer; empty for NULL.
  const std::string& text() const noexcept { return text_; }

  // Converts it to bool, a type of number, std::string, std::vector<std::byte>, a sys_time, or a
  // std::optional of one of these. A time without an offset counts as UTC. Throws ProgrammingError
  // if the value does not fit the type, or if it is NULL and the type is no std::optional.
  template <typename T>
  T as() const;

 private:
  friend struct Access;
  using Time = std::chrono::sys_time<std::chrono::microseconds>;

  static Value of_real(double number);
  static Value of_time(Time time);
  Time time() const;
  void require(bool fits, const char* wanted) const;

  Type type_ = Type::null;
  std::string text_;
};

using Values = std::vector<Value>;

struct Result {
  std::vector<std::string> columns;  // their names
  std::vector<Values> rows;
  // The number of rows that an INSERT, UPDATE, DELETE or MERGE has changed, without those of
  // triggers. It is 0 for other statements.
  int64_t changed = 0;

  // The first column of the first row; NULL where there is none.
  Value value() const { return rows.empty() || rows[0].empty() ? Value() : rows[0][0]; }

  // Returns the rows as tuples, with each column converted by Value::as. Throws what that throws,
  // and ProgrammingError if the number of types is not that of the columns.
  template <typename... T>
  std::vector<std::tuple<T...>> all() const;
  // Returns the only row in the same way. Throws ProgrammingError unless there is exactly one.
  template <typename... T>
  std::tuple<T...> one() const;

 private:
  template <typename T>
  T cell(const Values& row, size_t column) const {
    try {
      return row.at(column).as<T>();
    } catch (const ProgrammingError& error) {
      reject(column, error);
    }
  }
  [[noreturn]] void reject(size_t column, const Error& why) const;
  static void require_count(const char* of, size_t found, size_t wanted);
};

template <typename T>
T Value::as() const {
  if constexpr (requires { T(std::nullopt).has_value(); }) {
    return is_null() ? T() : T(as<typename T::value_type>());
  } else if constexpr (std::same_as<T, bool>) {
    require(text_ == "0" || text_ == "1", "a boolean");
    return text_ == "1";
  } else if constexpr (std::is_arithmetic_v<T>) {
    T number{};
    const char* end = text_.data() + text_.size();
    const auto [stop, fault] = std::from_chars(text_.data(), end, number);
    require(fault == std::errc() && stop == end, std::integral<T>
                                                     ? "an integer in the range of its type"
                                                     : "a number in the range of its type");
    return number;
  } else if constexpr (std::same_as<T, std::string>) {
    require(!is_null(), "a text");
    return text_;
  } else if constexpr (std::same_as<T, std::vector<std::byte>>) {
    require(!is_null(), "bytes");
    const auto all = std::as_bytes(std::span(text_));
    return T(all.begin(), all.end());
  } else {
    static_assert(std::same_as<typename T::clock, std::chrono::system_clock>);
    using Seconds = std::chrono::duration<double>;
    const Time exact = time();
    require(std::chrono::abs(Seconds(exact.time_since_epoch())) < Seconds(T::duration::max()),
            "a time in the range of its type");
    return std::chrono::floor<typename T::duration>(exact);
  }
}

template <typename... T>
std::vector<std::tuple<T...>> Result::all() const {
  require_count("columns", columns.size(), sizeof...(T));
  std::vector<std::tuple<T...>> tuples;
  tuples.reserve(rows.size());
  [&]<size_t... column>(std::index_sequence<column...>) {
    for (const Values& row : rows) {
      tuples.push_back(std::tuple<T...>{cell<T>(row, column)...});
    }
  }
  (std::index_sequence_for<T...>());
  return tuples;
}

template <typename... T>
std::tuple<T...> Result::one() const {
  require_count("rows", rows.size(), 1);
  return std::move(all<T...>().front());
}

}  // namespace client
}  // namespace fence

#endif
