// Builds the JSON result of a SQL function. The engine owns the buffer; the spelling is the same
// on both.
#ifndef FENCE_CORE_JSON_TEXT_H
#define FENCE_CORE_JSON_TEXT_H

#include <string_view>

#include "core/base/refusal.h"

namespace fence {

class JsonText {
 public:
  JsonText(const JsonText&) = delete;
  JsonText& operator=(const JsonText&) = delete;

  void put(std::string_view json) noexcept;
  // Call before each element of an array: writes the comma that all but the first need.
  void next_element() noexcept;
  // A string of at most 1024 bytes, with quotes.
  void put_name(std::string_view name) noexcept;
  // Unquoted: of a number that a double holds.
  void put_integer(int64_t number) noexcept;
  // "7" as a string, since JavaScript's numbers end at 2^53; or null.
  void put_number_or_null(const Maybe<int64_t>& number) noexcept;
  // The members of a refusal's detail, without braces.
  void put_members(const Refusal& refusal) noexcept;

 protected:
  // On PostgreSQL this may leave by longjmp when memory runs out, so code that writes JSON must
  // hold nothing that needs a destructor.
  using Append = void (*)(JsonText* self, std::string_view text);

  explicit JsonText(Append append) noexcept : append_(append) {}
  ~JsonText() = default;

 private:
  Append append_;
  char last_ = '\0';
};

}  // namespace fence

#endif
