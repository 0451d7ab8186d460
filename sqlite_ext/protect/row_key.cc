// fence_key and fence_row_key_v1 make the text of a key of several columns. Triggers call them for
// each row, so they do without a Call.
#include <new>

#include "core/base/argument.h"
#include "core/base/name.h"
#include "core/base/number.h"
#include "core/protect/protection.h"
#include "sqlite_ext/protect/protected_tables.h"
#include "sqlite_ext/protect/refuse.h"

namespace fence {

namespace {

// Each of these three says what is wrong with the value, or returns null.
const char* add_real(double real, CompositeKey& key) {
  const ParsedNumber number = integer_from_double(real);
  if (!number.ok) {
    return reasons::not_a_key_column;
  }
  key.add_integer(number.value);
  return nullptr;
}

const char* add_text(sqlite3_value* value, CompositeKey& key) {
  const std::string_view text = text_of(value);
  const NameFault fault = check_name_prefix(text);  // A column may be empty, as a prefix may.
  if (fault != NameFault::none) {
    return describe(fault);
  }
  key.add(text);
  return nullptr;
}

const char* add_column(sqlite3_value* value, CompositeKey& key) {
  switch (sqlite3_value_type(value)) {
    case SQLITE_INTEGER:
      key.add_integer(sqlite3_value_int64(value));
      return nullptr;
    case SQLITE_FLOAT:
      return add_real(sqlite3_value_double(value), key);
    case SQLITE_TEXT:
      return add_text(value, key);
    case SQLITE_NULL:
      return "is NULL";
    default:
      return reasons::not_a_key_column;
  }
}

// Sets the key as the result, or returns why the values are none.
std::optional<Refusal> return_key(sqlite3_context* context, int count, sqlite3_value** values) {
  if (count == 0) {
    return refusal_of(reasons::no_key_column);
  }
  CompositeKey key;
  for (int i = 0; i < count; ++i) {
    if (const char* fault = add_column(values[i], key)) {
      return refusal_of(reasons::bad_key_column, fault, i + 1);
    }
  }
  if (key.fault() != NameFault::none) {
    return refusal_of(reasons::bad_composite_key, describe(key.fault()));
  }
  sqlite3_result_text(context, key.text().data(), static_cast<int>(key.text().size()),
                      SQLITE_TRANSIENT);
  return std::nullopt;
}

}  // namespace

void fence_key(sqlite3_context* context, int count, sqlite3_value** values) {
  if (const std::optional<Refusal> refusal = return_key(context, count, values)) {
    Failure failure;
    failure.refuse(*refusal);
    failure.raise(context);
  }
}

void fence_row_key(sqlite3_context* context, int count, sqlite3_value** values) {
  const std::optional<Refusal> refusal = return_key(context, count, values);
  if (!refusal) {
    return;
  }
  if (void* memory = sqlite3_malloc(sizeof(Refusal))) {
    sqlite3_result_pointer(context, new (memory) Refusal(*refusal), key_refusal_type, sqlite3_free);
  } else {
    sqlite3_result_error_nomem(context);
  }
}

}  // namespace fence
