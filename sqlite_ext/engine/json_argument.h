// The JSON arrays among the arguments of a call. Any other value is refused with ZF010.
#ifndef FENCE_SQLITE_EXT_JSON_ARGUMENT_H
#define FENCE_SQLITE_EXT_JSON_ARGUMENT_H

#include "core/json/json_reader.h"
#include "sqlite_ext/engine/query.h"
#include "sqlite_ext/engine/sql_call.h"

namespace fence {

// A BLOB counts as UTF-8 text. Other types become the empty text, which is no array either.
std::string_view read_json(SqlCall& call, int argument);

// Refuses with a copy of the refusal's words, if it is one.
void check_list(Call& call, Refusal refusal);

// Converts each element with `take`, which is like one of core's take_ functions. The items point
// into the JSON text and into the call's memory. There are none after a failure.
template <typename Item, typename Take>
std::span<Item> read_list(Call& call, std::string_view json, const ListRule& rule, Take take) {
  JsonShape shape;
  ListFault fault;
  check_list(call, check_json_list(json, rule, &shape, &fault));
  const std::span<Item> items = call.make<Item>(static_cast<size_t>(shape.count));
  const std::span<char> unescaped = call.make<char>(shape.escaped_bytes);
  if (!call.ok()) {
    return {};
  }
  JsonReader reader(json, rule, unescaped.data());
  size_t count = 0;
  for (int64_t i = 0; i < shape.count && may_go_on(call, i); ++i) {
    const Taken taken = take(reader.next(), &items[count]);
    if (taken.fault != nullptr) {
      check_list(call, fault.of_element(rule, i, taken.fault));
    }
    count += taken.left_out ? 0 : 1;
  }
  return items.first(call.ok() ? count : 0);
}

template <typename Item, typename Take>
std::span<Item> read_list(SqlCall& call, int argument, const ListRule& rule, Take take) {
  return read_list<Item>(call, read_json(call, argument), rule, take);
}

}  // namespace fence

#endif
