// The JSON arrays among the arguments of a call. Each reader returns false and fills failure where
// the value is not such an array (ZF010). Results point into the JSON text and into the arena, and
// so does the failure.
#ifndef FENCE_SQLITE_EXT_JSON_ARGUMENT_H
#define FENCE_SQLITE_EXT_JSON_ARGUMENT_H

#include "core/json/json_reader.h"
#include "sqlite_ext/base/arena.h"
#include "sqlite_ext/engine/failure.h"
#include "sqlite_ext/engine/statements.h"

namespace fence {

template <typename Item>
struct ItemList {
  Item* items = nullptr;
  int count = 0;
};

using TextList = ItemList<std::string_view>;

// A BLOB counts as UTF-8 text. Other types become the empty text, which is no array either.
bool read_json(sqlite3_value* value, std::string_view* json, Failure* failure) noexcept;

// For take_key. If the arena has no memory, read_list fails and the result is not used.
KeyDigits& new_key_digits(Connection* connection, Arena* arena) noexcept;

// Refuses with a copy of the refusal's words. Returns false.
bool refuse_list(Refusal refusal, Arena* arena, Failure* failure) noexcept;

// take: one of core's take_ functions, or the like.
template <typename Item, typename Take>
bool read_list(Connection* connection, std::string_view json, const ListRule& rule, Take take,
               Arena* arena, ItemList<Item>* list, Failure* failure) noexcept {
  JsonShape shape;
  ListFault fault;
  const Refusal refusal = check_json_list(json, rule, &shape, &fault);
  if (refusal.refused()) {
    return refuse_list(refusal, arena, failure);
  }
  list->items = arena->make<Item>(static_cast<size_t>(shape.count));
  JsonReader reader(json, rule, arena->make<char>(shape.escaped_bytes));
  for (int64_t i = 0; i < shape.count && !arena->failed(); ++i) {
    if (!check_interrupt(connection, i, failure)) {
      return false;
    }
    const Taken taken = take(reader.next(), &list->items[list->count]);
    if (taken.fault != nullptr) {
      return refuse_list(fault.of_element(rule, i, taken.fault), arena, failure);
    }
    list->count += taken.left_out ? 0 : 1;
  }
  if (arena->failed()) {
    failure->out_of_memory();
  }
  return !arena->failed();
}

template <typename Item, typename Take>
bool read_list(Connection* connection, sqlite3_value* value, const ListRule& rule, Take take,
               Arena* arena, ItemList<Item>* list, Failure* failure) noexcept {
  std::string_view json;
  return read_json(value, &json, failure) &&
         read_list(connection, json, rule, take, arena, list, failure);
}

}  // namespace fence

#endif
