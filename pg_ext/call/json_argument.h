// The JSON arrays among the arguments of a call. What is not such an array is raised (ZF010).
#ifndef FENCE_PG_EXT_JSON_ARGUMENT_H
#define FENCE_PG_EXT_JSON_ARGUMENT_H

#include "core/json/json_list.h"
#include "pg_ext/call/arguments.h"

extern "C" {
#include "utils/jsonb.h"
}

namespace fence {

inline KeyDigits& new_key_digits() { return *static_cast<KeyDigits*>(palloc(sizeof(KeyDigits))); }

// Strings live as long as the argument.
class JsonList {
 public:
  JsonList(const Arguments& arguments, int argument, const ListRule& rule);

  // Returns the items in a new array. take: one of core's take_ functions, or the like.
  template <typename Item, typename Take>
  Item* read(Take take, int* count) {
    auto* items = static_cast<Item*>(
        palloc_extended(sizeof(Item) * (static_cast<size_t>(count_) + 1), MCXT_ALLOC_HUGE));
    *count = 0;
    for (int i = 0; i < count_; ++i) {
      items[*count] = Item();
      const Taken taken = take(next(), &items[*count]);
      if (taken.fault != nullptr) {
        refuse(fault_.of_element(rule_, i, taken.fault));
      }
      *count += taken.left_out ? 0 : 1;
    }
    return items;
  }

 private:
  JsonElement next();
  JsonValue value_of(const JsonbValue& given) const;
  [[noreturn]] void refuse(Refusal refusal) const;

  const Arguments& arguments_;
  const ListRule& rule_;
  JsonbIterator* elements_ = nullptr;
  int count_ = 0;
  Datum least_integer_;
  Datum greatest_integer_;
  ListFault fault_;
};

}  // namespace fence

#endif
