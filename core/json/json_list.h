// The JSON arrays that calls take. An engine only turns each element into a JsonElement. What the
// element means is decided here, so the same JSON has the same result on both.
#ifndef FENCE_CORE_JSON_LIST_H
#define FENCE_CORE_JSON_LIST_H

#include <cstddef>
#include <cstdint>
#include <string_view>

#include "core/base/name.h"
#include "core/base/refusal.h"

namespace fence {

struct JsonValue {
  enum class Kind : unsigned char { absent, null, yes, no, fraction, whole, text, array, object };

  Kind kind = Kind::absent;
  Maybe<int64_t> integer;  // of a whole number that fits, however it is spelled: 5, 5.0, 0.5e1
  std::string_view text;
};

inline constexpr int most_list_members = 4;

struct JsonElement {
  JsonValue value;
  // Of an object, in the order of ListRule::members. Of duplicates the last counts, as in jsonb.
  JsonValue members[most_list_members];
};

struct ListRule {
  const char* name;  // of the argument
  int64_t most;
  Reason reason;                                // its text is that of a ListFault
  const char* members[most_list_members] = {};  // others are ignored
};

namespace lists {
extern const ListRule claims;
extern const ListRule owners;
extern const ListRule idxs;
extern const ListRule keys;
extern const ListRule key_columns;
extern const ListRule columns;
extern const ListRule homes;
extern const ListRule participants;
}  // namespace lists

// What is wrong with a list, in words. It must outlive the refusal made from it.
class ListFault {
 public:
  // "claims is not a JSON array"
  Refusal no_array(const ListRule& rule) noexcept;
  // "claims has a trailing comma at byte 9"
  Refusal at_byte(const ListRule& rule, const char* words, size_t offset) noexcept;
  // "element 2 of claims is not an object"
  Refusal of_element(const ListRule& rule, int64_t index, const char* words) noexcept;
  Refusal too_deep(const ListRule& rule) noexcept;
  Refusal too_long(const ListRule& rule) noexcept;
  Refusal too_many(const ListRule& rule, int64_t count) noexcept;

 private:
  template <typename... Parts>
  Refusal say(const ListRule& rule, Parts... parts) noexcept;

  char words_[160];
};

// What a take_ function made of an element.
struct Taken {
  const char* fault = nullptr;  // the words for ListFault::of_element
  bool left_out = false;
};

// An epoch: 0..2^63-1, as a number or as decimal text.
Maybe<int64_t> epoch_of(const JsonValue& value) noexcept;

// An integer is the key with its decimal text, which is written to `digits`.
Taken take_key(const JsonValue& value, KeyDigits& digits, std::string_view* key) noexcept;
Taken take_name(const JsonElement& element, std::string_view* name) noexcept;
Taken take_claim(const JsonElement& element, KeyDigits& digits, std::string_view* key,
                 int64_t* epoch) noexcept;

// An element of the argument of fence_renew_many.
struct ListedOwner {
  std::string_view ns;
  std::string_view key;
  int64_t epoch = 0;
  WriterHash writer{};
  KeyDigits digits;  // an integer key points here, so the struct must not move
};
Taken take_owner(const JsonElement& element, ListedOwner* owner) noexcept;

}  // namespace fence

#endif
