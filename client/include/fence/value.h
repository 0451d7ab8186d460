// What goes into a statement and what comes out of it, the same on both engines.
#ifndef FENCE_VALUE_H
#define FENCE_VALUE_H

#include <cstdint>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace fence {
inline namespace client {

// Booleans come out as the integers 0 and 1; reals, times, JSON and all other types as their text.
class Value {
 public:
  enum class Type { null, integer, text, bytes };

  Value() = default;  // NULL
  // An unsigned number above 2^63-1 is not wrapped: it goes as its decimal text.
  template <typename Integer, typename = std::enable_if_t<std::is_integral_v<Integer>>>
  Value(Integer number)
      : type_(number > 0 && static_cast<int64_t>(number) < 0 ? Type::text : Type::integer),
        text_(std::to_string(number)) {}
  // UTF-8 without NUL.
  Value(std::string text) : type_(Type::text), text_(std::move(text)) {}
  Value(const char* text) : Value(text == nullptr ? Value() : Value(std::string(text))) {}
  template <typename Inner>
  Value(const std::optional<Inner>& maybe) : Value(maybe ? Value(*maybe) : Value()) {}
  // bytea or BLOB: any bytes.
  static Value bytes(std::string bytes);

  Type type() const noexcept { return type_; }
  bool is_null() const noexcept { return type_ == Type::null; }
  // Of an integer, or of text that spells one; else ProgrammingError.
  int64_t integer() const;
  // The text, the bytes, the digits of an integer; empty for NULL.
  const std::string& text() const noexcept { return text_; }

 private:
  Type type_ = Type::null;
  std::string text_;
};

using Values = std::vector<Value>;

struct Result {
  std::vector<std::string> columns;  // their names
  std::vector<Values> rows;

  // The first column of the first row; NULL where there is none.
  Value value() const { return rows.empty() || rows[0].empty() ? Value() : rows[0][0]; }
};

}  // namespace client
}  // namespace fence

#endif
